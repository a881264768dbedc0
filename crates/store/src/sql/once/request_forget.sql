-- Purpose: deletes the oldest expired idempotency keys whose response is already cleared.
-- Locks: the deleted rows, at most LIMIT.
-- Index: `idx_age`, in order.
DELETE FROM "consign_idempotency"
@where_oldest_requests(TRUE);
