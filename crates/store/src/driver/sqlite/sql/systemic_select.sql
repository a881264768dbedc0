-- Purpose: returns the current systemic failures of one outbox or consumer.
-- Locks: none.
-- Index: primary key.
-- Why: a failure that has not been reported for an hour counts as over, for example because its traffic stopped. The limit is
--   needed because the number of scopes is unbounded.
SELECT "scope" AS scope,
    "reason" AS reason,
    CAST(ROUND((julianday('now') - julianday("began_at")) * 86400000.0) AS INTEGER) * 1000 AS since_micros,
    CAST(ROUND((julianday("paused_until") - julianday('now')) * 86400000.0) AS INTEGER) * 1000 AS paused_micros,
    CAST(ROUND((julianday('now') - julianday("succeeded_at")) * 86400000.0) AS INTEGER) * 1000 AS succeeded_micros
FROM "consign_trouble"
WHERE "owner" = ?
    AND "failed_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 hour')
ORDER BY "scope"
LIMIT 1000;
