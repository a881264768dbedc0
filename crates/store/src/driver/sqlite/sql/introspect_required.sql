-- Purpose: lists the columns for which an INSERT must give a value.
-- Locks: none.
SELECT name
FROM pragma_table_info(:name)
WHERE [notnull] AND dflt_value IS NULL;
