-- Purpose: the body of a DO statement that closes new tables and their sequences to the roles of an HTTP API.
-- Locks: none on the tables.
-- Why: default privileges may grant each new table to these roles, and a plain REVOKE fails if its role does not exist.
--   Migration tools read this text, so no line ends with a semicolon, and it has no percent sign, colon or question mark.
DECLARE closing TEXT; BEGIN FOR closing IN
WITH tables AS (
    SELECT to_regclass(quoted) AS id FROM unnest(CAST(ARRAY[
{tables}
    ] AS TEXT[])) AS quoted
), listed AS (
    SELECT id FROM tables UNION SELECT objid FROM pg_depend JOIN tables ON refobjid = id
    WHERE classid = to_regclass('pg_class') AND deptype = 'i'
)
SELECT 'REVOKE ALL ON ' || name || ' FROM ' || grantee FROM (
@open_grants
) AS grants WHERE reaches_api
LOOP EXECUTE closing; END LOOP; END
