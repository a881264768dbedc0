-- Purpose: counts a destination's HTTP calls that have been in doubt for a given time, and those executed twice.
-- Locks: none.
-- Index: `consign_effect_result_outbox` for the results. The in-doubt table is small.
SELECT (
    SELECT COUNT(*) FROM "consign_effect_doubt"
    WHERE "doubtful_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
        AND "quiet_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
        AND "outbox" = ? AND "destination" = ?
) AS doubtful, (
    SELECT COUNT(*) FROM "consign_effect_result" WHERE "outbox" = ? AND "doubled" = TRUE AND "destination" = ?
) AS doubled;
