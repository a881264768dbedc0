-- Purpose: lists the CHECK constraints of a table.
-- Locks: none.
-- Why: MySQL's names of constraints are unique within a database, and MariaDB's only within a table.
SELECT CONCAT('CHECK (', CAST(checks.CHECK_CLAUSE AS CHAR), ')') AS definition
FROM information_schema.TABLE_CONSTRAINTS AS constraints
JOIN information_schema.CHECK_CONSTRAINTS AS checks
    ON checks.CONSTRAINT_SCHEMA = constraints.CONSTRAINT_SCHEMA AND checks.CONSTRAINT_NAME = constraints.CONSTRAINT_NAME
        /*M! AND checks.TABLE_NAME = constraints.TABLE_NAME */
WHERE constraints.TABLE_SCHEMA = COALESCE(:schema, DATABASE()) AND constraints.TABLE_NAME = :name;
