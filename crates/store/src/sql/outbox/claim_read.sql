-- Purpose: reads the rows that were just claimed, if the claim's query did not return them in full.
-- Locks: none; the claim has already locked the rows.
-- Index: the key on the id.
-- Guards: the lease token, so that only this claim's rows are read. With `unclaimed`, the leader has only locked the rows.
SELECT "event_id" AS event_id,
    @bytes("payload") AS payload,
    @integer("attempts") AS attempts, -- ? !unclaimed
-- ? unclaimed: @next_attempt AS attempts,
    @event_columns
FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND "lease_token" = :token -- ? !unclaimed
;
