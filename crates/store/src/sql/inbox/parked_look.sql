-- Purpose: polls for parked messages that are due, and for out-of-order (GAP) messages whose version is now next.
-- Locks: none, so that idle consumers block nothing.
-- Index: (consumer_name, due_at), in order; the one on aggregates, then the primary key of "consign_progress". MySQL's index on
--   aggregates lacks the reason, so it may choose the rows that are due later instead. A due backlog is then not read,
--   and neither are the rows that are never due.
-- Guards: rows with a live lease are skipped. A GAP message whose own version was applied in the meantime is returned too; its
--   transaction then finds it stale.
(
    SELECT "id" AS id,
        FALSE AS next
    FROM "consign_parked_delivery" @force_index("idx_due")
    WHERE "consumer_name" = :consumer
        AND "due_at" <= @now
        AND ("locked_until" IS NULL OR "locked_until" <= @now)
    ORDER BY "due_at"
    LIMIT 1
)
UNION ALL
(
    SELECT parked."id" AS id,
        TRUE AS next
    FROM "consign_parked_delivery" AS parked @force_index("idx_gap", "idx_due")
    @join_in_order "consign_progress" AS progress
        ON progress."consumer_name" = parked."consumer_name"
        AND progress."aggregate" = parked."aggregate"
    WHERE parked."consumer_name" = :consumer
        AND parked."aggregate" IS NOT NULL
        AND parked."version" IS NOT NULL
        AND parked."reason" = 'GAP'
        AND progress."version" >= parked."version" - 1
        AND parked."due_at" > @now
        AND parked."due_at" <= @after(@now, :within)
        AND (parked."locked_until" IS NULL OR parked."locked_until" <= @now)
    LIMIT :limit
);
