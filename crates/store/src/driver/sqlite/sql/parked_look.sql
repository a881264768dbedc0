-- Purpose: polls for parked messages that are due, and for out-of-order (GAP) messages whose version is now next.
-- Locks: none, so that idle consumers block nothing.
-- Index: "consign_parked_due", in order; "consign_parked_step", then the primary key of "consign_progress".
-- Guards: rows with a live lease are skipped. A GAP message whose own version was applied in the meantime is returned too; its
--   transaction then finds it stale. The unary plus makes SQLite use the more selective index on versions.
SELECT "id" AS id,
    next AS next
FROM (
    SELECT "id",
        0 AS next
    FROM "consign_parked_delivery"
    WHERE "consumer_name" = :consumer
        AND "due_at" <= @now
        AND ("locked_until" IS NULL OR "locked_until" <= @now)
    ORDER BY "due_at"
    LIMIT 1
)
UNION ALL
SELECT "id",
    next
FROM (
    SELECT parked."id",
        1 AS next
    FROM "consign_parked_delivery" AS parked
    JOIN "consign_progress" AS progress
        ON progress."consumer_name" = parked."consumer_name"
        AND progress."aggregate" = parked."aggregate"
        AND progress."version" >= parked."version" - 1
    WHERE parked."consumer_name" = :consumer
        AND parked."reason" = 'GAP'
        AND +parked."due_at" > @now
        AND (parked."locked_until" IS NULL OR parked."locked_until" <= @now)
    LIMIT :limit
);
