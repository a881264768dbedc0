-- Purpose: returns a row if a table has a valid order index; see order_index_macros.sql.
-- Locks: a brief shared lock on the table, which blocks no writer.
-- Why: the server prints a condition with casts, parentheses and quotes that depend on the column's type, so the comparison
--   ignores them. EXPLAIN would need the right to read the table, which a producer may lack.
SELECT TRUE AS has_due_time
FROM pg_index AS i
WHERE i.indrelid = to_regclass(:table)
    AND i.indisvalid
    AND i.indkey[0] = 0
    AND i.indoption[0] = 0
    AND pg_index_column_has_property(i.indexrelid, 1, 'orderable')
    AND pg_get_expr(i.indexprs, i.indrelid) = '(' || quote_ident(:sequence) || ' + 0)'
    AND regexp_replace(pg_get_expr(i.indpred, i.indrelid), '::[^ )]+|[()\x22\x27]', '', 'g')
        = translate(@text(:status) || ' = ' || @text(:word) || ' IS TRUE', '()', '');
