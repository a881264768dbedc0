-- Purpose: clears the oldest expired responses, and keeps their idempotency keys.
-- Locks: the changed rows, at most LIMIT.
-- Index: `idx_age`, in order.
UPDATE "consign_idempotency"
SET "spent" = TRUE, "status" = NULL, "headers" = NULL, "body" = NULL
@where_oldest_requests(FALSE);
