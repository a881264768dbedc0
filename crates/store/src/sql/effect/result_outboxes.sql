-- Purpose: returns the first and the last name among the outboxes that have HTTP call results.
-- Locks: none.
-- Index: `idx_outbox`, one entry at each end.
-- Why: SQLite reads the whole index for a SELECT that has both MIN and MAX.
SELECT
    (SELECT MIN("outbox") FROM "consign_effect_result") AS first_outbox,
    (SELECT MAX("outbox") FROM "consign_effect_result") AS last_outbox;
