-- Purpose: deletes the old SENT rows that sent_page.sql returned.
-- Locks: the write lock, for one batch.
-- Index: the unique index on event_id.
-- Guards: `status` and the timestamp, as in sent_page.sql, so that a row that was replayed in the meantime is kept.
DELETE FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'SENT'
    AND "available_at" < ? -- ? !sent_at
-- ? sent_at: AND COALESCE("sent_at", "available_at") < ?
;
