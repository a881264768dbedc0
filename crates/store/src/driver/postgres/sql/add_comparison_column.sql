-- Purpose: adds a nullable comparison column to the marker table, with the type of the consumer's binding.
-- Locks: a brief exclusive lock on the table.
-- Why: NUMERIC without a scale keeps every digit. JSON is stored as text, which is compared exactly as it was written.
ALTER TABLE "consumed_operation" ADD COLUMN "comparison_column"
    BIGINT -- ? integer
-- ? decimal: NUMERIC
-- ? string: TEXT COLLATE "C"
-- ? boolean: BOOLEAN
-- ? json: TEXT COLLATE "C"
-- ? timestamp: TIMESTAMPTZ
;
