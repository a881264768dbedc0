-- Purpose: inserts the deduplication records before any business write. The unique key lets only one transaction win.
-- Locks: the write lock, held since BEGIN IMMEDIATE.
-- Guards: a plain INSERT, because OR IGNORE or ON CONFLICT would hide whether a key was new.
INSERT INTO "consumed_operation" (
    "consumer_name",
    "business_key"
-- ? event_id: , "event_id"
-- ? applied_at: , "applied_at"
-- ? aggregate_version: , "aggregate_version"
-- ? comparison_version: , "comparison_version"
-- * comparison: , "comparison"
)
VALUES
-- @row
(
    ?,
    ?
-- ? event_id: , ?
-- ? applied_at: , strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? aggregate_version: , ?
-- ? comparison_version: , ?
-- * comparison: , ?
)
-- @end
;
