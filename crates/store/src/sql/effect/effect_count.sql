-- Purpose: counts a destination's HTTP calls that have been in doubt for a given time, and those executed twice.
-- Locks: none.
-- Index: `idx_outbox` for the results. The in-doubt table is small.
SELECT (
    SELECT COUNT(*) FROM "consign_effect_doubt"
    WHERE "doubtful_since" <= @before(@utc_now, :grace)
        AND "quiet_since" <= @utc_now
        AND @is_not_discarded
        AND "outbox" = :outbox AND "destination" = :destination
) AS doubtful, (
    SELECT COUNT(*) FROM "consign_effect_result" WHERE "outbox" = :outbox AND "doubled" = TRUE AND "destination" = :destination
) AS doubled;
