-- Purpose: deletes copies from a retry table: `sent` ones whose source rows this transaction marks, `waiting` ones whose rows are
--   no longer pending, and `failed` or `finished` ones that a new copy replaces.
-- Needs: consign_copy
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: `status`, because an operator may have replayed or requeued a copy.
-- ? keyed: @delete_listed("outbox_event")
-- ? !keyed: DELETE FROM "outbox_event"
WHERE "event_id" IN (:ids)
-- ? sent: AND @recheck("status" = 'SENT')
-- ? waiting: AND @recheck("status" = 'NEW')
-- ? failed: AND @recheck("status" IN ('DEAD', 'DISCARDED'))
-- ? finished: AND @recheck("status" IN ('SENT', 'DISCARDED'))
;
