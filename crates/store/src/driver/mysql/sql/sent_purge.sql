-- Purpose: deletes the old SENT rows that sent_page.sql returned.
-- Locks: the listed rows, by primary key ascending, then their `idx_pending` entries. Claims and producers use other rows.
-- Index: primary key.
-- Guards: `status` and the timestamp, as in sent_page.sql, so that a row that was replayed in the meantime is kept.
DELETE FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'SENT'
    AND `available_at` < CAST(? AS DATETIME(6)) -- ? !sent_at
-- ? sent_at: AND COALESCE(`sent_at`, `available_at`) < CAST(? AS DATETIME(6))
;
