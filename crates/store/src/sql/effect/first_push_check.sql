-- Purpose: tells whether any of these ids has an in-doubt call or a result, in any outbox. Also returns the first and the
--   last name among the outboxes that have results.
-- Locks: none.
-- Index: the primary keys, and one entry at each end of `idx_outbox`.
-- Guards: both tables are read in one snapshot, so a settle that replaces an in-doubt record with a result hides neither.
-- Why: SQLite reads the whole index for a SELECT that has both MIN and MAX.
SELECT
    (EXISTS (SELECT 1 FROM "consign_effect_doubt" WHERE "event_id" IN (:ids))
        OR EXISTS (SELECT 1 FROM "consign_effect_result" WHERE "event_id" IN (:ids))) AS has_records,
    (SELECT MIN("outbox") FROM "consign_effect_result") AS first_outbox,
    (SELECT MAX("outbox") FROM "consign_effect_result") AS last_outbox;
