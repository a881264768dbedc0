-- Purpose: counts the NEW (and with `sending`, SENDING) events per type, among the first 10,000.
-- Locks: none.
-- Index: the start of each status range in `idx_pending`.
-- Why: the limit bounds the cost of a large backlog. One statement covers both statuses, since two would miss a row that is
--   released between them.
SELECT waiting."event_type" AS event_type,
    COUNT(*) AS waiting
FROM (
    SELECT @index_hint(listed, "idx_pending") "event_type"
    FROM "outbox_event" AS listed @ignore_order_index
    WHERE "status" = 'NEW' -- ? !sending
-- ? sending: WHERE "status" IN ('NEW', 'SENDING')
    ORDER BY listed."status", listed."available_at", listed."event_id"
    LIMIT 10000
) AS waiting
GROUP BY waiting."event_type";
