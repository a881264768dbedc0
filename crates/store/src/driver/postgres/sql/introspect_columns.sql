-- Purpose: lists the columns of a table or view.
-- Locks: none.
@table_columns
ORDER BY a.attnum;
