-- Purpose: how many effects at a destination have been in doubt for a while, and how many were done twice.
-- Locks: none.
-- Index: `consign_effect_result_outbox` of the results. The doubts are few.
SELECT (
    SELECT COUNT(*) FROM "consign_effect_doubt"
    WHERE "doubtful_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
        AND "quiet_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
        AND "outbox" = ? AND "destination" = ?
) AS doubtful, (
    SELECT COUNT(*) FROM "consign_effect_result" WHERE "outbox" = ? AND "doubled" = TRUE AND "destination" = ?
) AS doubled;
