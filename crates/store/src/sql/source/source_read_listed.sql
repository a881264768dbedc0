-- Purpose: reads the rows of a source table that have the listed ids, with the same columns as source_read.sql.
-- Needs: source_table
-- Locks: none.
-- Index: the key on the id.
-- Guards: the rows are pending and have no copy in the retry table, unless a flag says otherwise.
--   `any_state` takes all rows, and together with `pending` the pending ones, whether they have a copy or not.
--   `sent` takes the sent rows that have no copy.
-- Why: a `size_only` read returns only the sizes of payloads, and an `unevaluated` one returns NULL for each SQL expression.
SELECT
@source_columns
FROM @source_table WHERE @is_listed
-- ? !any_state !sent: AND @recheck(@is_unsent)
-- ? pending: AND @is_pending
-- ? sent: AND @is_sent AND @copy_failed IS NULL
;
