-- Purpose: returns the last position that event_find.sql may examine for one page, and the position after it.
-- Locks: none.
-- Index: :depth entries of `idx_pending` and two more, as a covering index. See claim_select.sql about the hint.
SELECT @index_hint(listed, "idx_pending") "event_id" AS event_id,
    @cursor("available_at") AS due_cursor
FROM "outbox_event" AS listed
WHERE @in_range
    @page_order
LIMIT 2 OFFSET :depth;
