-- Purpose: claims the selected rows: sets SENDING, the lease token, and a lease expiry by the database's clock.
-- Locks: rows by id ascending; they are already locked.
-- Index: the key on the id.
-- Guards: `status` = 'NEW'; the caller rolls back unless every listed row changed. With `unclaimed` (exclusive mode), the
--   leader read the rows in an earlier transaction, so their checksums must be unchanged too. `without_leader` saves the round
--   trip of owner_select.sql in the usual case that no relay has the leader's lease.
-- Why: without a `sent_at`, the retry of a row that was reset by hand would have the label of its first publication, and a FIFO
--   queue would drop it. That assignment precedes `attempts`, because MySQL assigns from left to right.
UPDATE "outbox_event" @use_id_key
SET "status" = 'SENDING',
-- ? room: consign_room = NULL,
-- ? labelled: "sent_at" = CASE WHEN @lost_sent_at THEN @now ELSE "sent_at" END,
    "lease_token" = :token,
    "locked_until" = @after(@now, :lease),
    "attempts" = @next_attempt
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW') -- ? !unclaimed
-- ? unclaimed: AND @is_unchanged
-- ? without_leader: AND NOT EXISTS (SELECT 1 FROM "consign_partition" AS leader WHERE leader."outbox" = :outbox
-- ? without_leader:     AND leader."partition_count" = 0 AND leader."partition_number" = 0 AND leader."lease_until" > @now)
;
