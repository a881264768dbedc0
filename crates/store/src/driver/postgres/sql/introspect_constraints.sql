-- Purpose: lists the CHECK constraints of a table. Each enum column is listed as if a constraint named its values.
-- Locks: none.
SELECT pg_get_constraintdef(oid) AS definition
FROM pg_constraint
WHERE conrelid = to_regclass(:table) AND contype = 'c'
UNION ALL
SELECT format('CHECK (%I IN (%s))', a.attname, string_agg(quote_literal(e.enumlabel), ', ' ORDER BY e.enumsortorder))
FROM pg_attribute AS a
JOIN pg_enum AS e ON e.enumtypid = a.atttypid
WHERE a.attrelid = to_regclass(:table) AND NOT a.attisdropped
GROUP BY a.attname;
