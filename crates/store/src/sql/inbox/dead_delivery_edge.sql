-- Purpose: returns the id of the last unresolved dead letter that a filtered list may examine for one page.
-- Locks: none.
-- Index: the one on "id", in order.
SELECT "id" AS id
FROM "consign_dead_delivery" @force_index("idx_id")
WHERE "id" > :after_id
    AND "resolved_at" IS NULL
ORDER BY "id"
LIMIT 1 OFFSET :depth;
