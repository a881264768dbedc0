-- Purpose: returns a destination's oldest in-doubt calls that are neither in flight nor discarded.
-- Locks: none.
-- Index: none. The table holds only unfinished and discarded calls.
SELECT @in_doubt_columns
FROM "consign_effect_doubt"
WHERE "outbox" = :outbox
    AND "destination" = :destination
    AND "quiet_since" <= @utc_now
    AND @is_not_discarded
    AND "doubtful_since" <= @before(@utc_now, :grace)
ORDER BY "doubtful_since"
LIMIT :limit;
