-- Purpose: deletes the old SENT rows that sent_page.sql returned.
-- Locks: the listed rows, by primary key ascending, then their `idx_pending` entries. Claims and producers use other rows.
-- Index: primary key.
-- Guards: `status` and the timestamp, as in sent_page.sql, so that a row that was replayed in the meantime is kept.
-- ? keyed: @delete_listed("outbox_event")
-- ? !keyed: DELETE FROM "outbox_event"
WHERE "event_id" IN (:ids)
    AND "status" = 'SENT'
    AND @sent_or("available_at") < @timestamp(:before);
