-- Purpose: shows which rows a claim holds, after a settle changed too few rows or to verify a write.
-- Locks: rows by id ascending, until the transaction ends, so that the result stays true. None with `own_rows`, which
--   reads rows that the transaction has just written.
-- Index: the key on the id. If the list names most rows, MySQL scans the table unless the key is forced, and a locking scan
--   waits for every producer's uncommitted row.
SELECT "event_id" AS event_id,
    @text("status") AS status,
    @token AS lease_token
-- ? last_outcome: , "last_outcome" AS last_outcome
FROM "outbox_event"
-- ? keyed: @force_index(PRIMARY)
WHERE "event_id" IN (:ids)
ORDER BY "event_id"
@for_update -- ? !own_rows
;
