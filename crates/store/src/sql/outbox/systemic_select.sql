-- Purpose: returns the current systemic failures of one outbox.
-- Locks: none.
-- Index: primary key.
-- Why: a failure that has not been reported for an hour counts as over, for example because its traffic stopped. The limit is
--   needed because the number of scopes is unbounded.
SELECT "scope" AS scope,
    "reason" AS reason,
    @micros_between("began_at", @utc_now) AS since_micros,
    @micros_between(@utc_now, "paused_until") AS paused_micros,
    @micros_between("succeeded_at", @utc_now) AS succeeded_micros
FROM "consign_trouble"
WHERE "owner" = :owner
    AND "failed_at" > @before(@utc_now, 3600000000)
ORDER BY "scope"
LIMIT 1000;
