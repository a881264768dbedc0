-- Purpose: claims the selected rows: sets SENDING, the lease token, and a lease expiry by the database's clock.
-- Locks: rows by id ascending; they are already locked.
-- Index: the key on the id.
-- Guards: `status` = 'NEW'; the caller rolls back unless every listed row changed. With `unclaimed` (exclusive mode), the
--   leader read the rows in an earlier transaction, so their checksums must be unchanged too. `without_leader` saves the round
--   trip of owner_select.sql in the usual case that no relay has the leader's lease.
UPDATE "outbox_event" @use_id_key
SET @mark_sending
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'NEW') -- ? !unclaimed
-- ? unclaimed: AND @is_unchanged
-- ? without_leader: AND @has_no_leader
;
