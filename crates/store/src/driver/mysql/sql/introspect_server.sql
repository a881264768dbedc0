-- Purpose: detects MariaDB, and support for instant ADD COLUMN and invisible columns.
-- Locks: none.
-- Why: a server runs an executable comment only from the version that the comment names.
SELECT 0 /*M! + 1 */ AS mariadb,
    0 /*M! + 1 */ /*!80012 + 1 */ AS instant_columns,
    0 /*M! + 1 */ /*!80023 + 1 */ AS invisible_columns;
