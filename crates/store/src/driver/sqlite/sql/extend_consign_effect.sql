-- Purpose: upgrades either HTTP call table: makes (event_id, outbox) the primary key and adds the request digest.
-- Locks: the write lock, held by the migration, which rolls back completely if a step fails.
-- Why: SQLite cannot change a primary key, so the rows are copied out, the table is recreated, and `restore` copies them back.
--   Renaming is avoided because it fails if a view refers to a missing table. `digest` is the last column.
CREATE TABLE "consign_effect_copy" AS SELECT * FROM "consign_effect_result";
DROP TABLE "consign_effect_result";
