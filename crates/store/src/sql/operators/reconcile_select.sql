-- Purpose: returns the latest runs of a reconciliation check, newest first.
-- Locks: none.
-- Index: primary key, backwards.
SELECT "run" AS run,
    @utc_printed("finished_at") AS finished_at,
    @seconds_between("finished_at", @utc_now) AS age_seconds,
    "left_keys" AS left_keys,
    "right_keys" AS right_keys,
    "missing" AS missing,
    "extra" AS extra,
    "different" AS different,
    "unjudged" AS unjudged,
    "failure" AS failure
FROM "consign_reconcile"
WHERE "check_name" = :check
-- ? complete: AND "failure" IS NULL
ORDER BY "run" DESC
LIMIT :limit;
