-- Purpose: how many events of each type wait, or are on their way, among the first 10,000.
-- Locks: none.
-- Index: `idx_pending`, the part of each status from its beginning.
-- Why: a limit, since millions may wait when somebody asks. One statement for both statuses: two would miss a row that a
--   relay gives back between them.
SELECT waiting."event_type" AS event_type,
    COUNT(*) AS waiting
FROM (
    SELECT "event_type"
    FROM "outbox_event"
    WHERE "status" = 'NEW' -- ? !sending
-- ? sending: WHERE "status" IN ('NEW', 'SENDING')
    ORDER BY "status", "available_at", "event_id"
    LIMIT 10000
) AS waiting
GROUP BY waiting."event_type";
