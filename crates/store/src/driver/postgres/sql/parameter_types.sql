-- Purpose: names the types that the server inferred for a statement's parameters.
-- Why: a domain is replaced by its base type, and no type has a length, because an explicit cast would truncate a value that is
--   too long, where storing it fails.
WITH RECURSIVE resolved (place, type) AS (
    SELECT place, type::oid FROM unnest($1::bigint[]) WITH ORDINALITY AS given (type, place)
    UNION ALL
    SELECT place, typbasetype FROM resolved JOIN pg_catalog.pg_type ON oid = type AND typtype = 'd'
)
SELECT pg_catalog.format_type(type, -1)
FROM resolved JOIN pg_catalog.pg_type ON oid = type AND typtype <> 'd'
ORDER BY place;
