-- Purpose: lists the columns of a table.
-- Locks: none.
-- Why: a single-column primary key auto-increments only if it is declared exactly INTEGER (SQLite, "ROWIDs and the INTEGER
--   PRIMARY KEY").
SELECT "name",
    "type",
    "notnull",
    "dflt_value",
    "pk" = 1 AND MAX("pk") OVER () = 1 AND UPPER("type") = 'INTEGER'
FROM pragma_table_info(?, COALESCE(?, 'main'))
ORDER BY "cid";
