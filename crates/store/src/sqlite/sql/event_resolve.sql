-- Purpose: people found out that the effect of a dead event was done.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
-- Guards: `status`: only a dead event is resolved.
UPDATE "outbox_event"
SET "status" = 'SENT'
-- ? sent_at: , "sent_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? last_outcome: , "last_outcome" = 'resolved'
-- ? last_error: , "last_error" = NULL
WHERE "event_id" IN (?)
    AND "status" = 'DEAD';
