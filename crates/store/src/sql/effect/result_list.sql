-- Purpose: returns the newest HTTP call results, filtered by whether they were executed twice.
-- Locks: none.
-- Index: `idx_outbox`, in order.
SELECT @result_columns
FROM "consign_effect_result"
WHERE "outbox" = :outbox
    AND "doubled" = :doubled
-- ? by_destination: AND "destination" = :destination
ORDER BY "answered_at" DESC
LIMIT :limit;
