-- Purpose: claims the selected rows: sets SENDING, the lease token, and a lease expiry by the database's clock.
-- Locks: rows by id ascending; they are already locked.
-- Index: the key on the id.
-- Guards: `status` = 'NEW'; the caller rolls back unless every listed row changed. With `unclaimed` (exclusive mode), the
--   leader read the rows in an earlier transaction, so their checksums must be unchanged too.
UPDATE "outbox_event"
SET "status" = 'SENDING',
-- ? room: consign_room = NULL,
    "lease_token" = :token,
    "locked_until" = @after(@now, :lease),
    "attempts" = @next_attempt
    @keep(created_at) @keep(available_at) @keep(sent_at)
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW') -- ? !unclaimed
-- ? unclaimed: AND @is_unchanged
;
