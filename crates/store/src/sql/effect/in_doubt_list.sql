-- Purpose: returns a destination's oldest in-doubt calls that are not in flight.
-- Locks: none.
-- Index: none. The table holds only unfinished calls.
SELECT @in_doubt_columns
FROM "consign_effect_doubt"
WHERE "outbox" = :outbox
    AND "destination" = :destination
    AND "quiet_since" <= @utc_now
    AND "doubtful_since" <= @before(@utc_now, :grace)
ORDER BY "doubtful_since"
LIMIT :limit;
