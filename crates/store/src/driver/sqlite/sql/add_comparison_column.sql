-- Purpose: adds a nullable comparison column to the marker table, with the type of the consumer's binding.
-- Locks: the write lock, briefly.
-- Why: decimals are stored as text, because SQLite would convert them to floats.
ALTER TABLE "consumed_operation" ADD COLUMN "comparison_column"
    BIGINT NULL -- ? integer
-- ? decimal: TEXT NULL
-- ? string: TEXT NULL
-- ? boolean: BOOLEAN NULL
-- ? json: TEXT NULL
-- ? timestamp: TEXT NULL
;
