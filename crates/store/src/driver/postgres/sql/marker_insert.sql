-- Purpose: inserts the deduplication records before any business write. The unique key lets only one transaction win.
-- Locks: the new rows, in the given order. Waits if an open transaction has inserted the same key.
-- Guards: a taken key is reported by the number of rows. Any other unique key raises an error.
-- Why: each parameter is sent as an array and read with unnest(), so one prepared statement serves every batch size.
INSERT INTO "consumed_operation" (
    "consumer_name",
    "business_key"
-- ? event_id: , "event_id"
-- ? applied_at: , "applied_at"
-- ? aggregate_version: , "aggregate_version"
-- ? comparison_version: , "comparison_version"
-- * comparison: , "comparison"
)
SELECT
    :consumer,
    :key
-- ? event_id: , :event_id
-- ? applied_at: , @now
-- ? aggregate_version: , :aggregate_version
-- ? comparison_version: , :comparison_version
-- * comparison: , :comparison
@unless_taken("consumer_name", "business_key");
