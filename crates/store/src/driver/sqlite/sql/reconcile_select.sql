-- Purpose: returns the latest runs of a reconciliation check, newest first.
-- Locks: none.
-- Index: primary key, backwards.
SELECT "run" AS run,
    CAST("finished_at" AS TEXT) AS finished_at,
    CAST((julianday('now') - julianday("finished_at")) * 86400 AS INTEGER) AS age_seconds,
    "left_keys" AS left_keys,
    "right_keys" AS right_keys,
    "missing" AS missing,
    "extra" AS extra,
    "different" AS different,
    "unjudged" AS unjudged,
    "failure" AS failure
FROM "consign_reconcile"
WHERE "check_name" = ?
-- ? complete: AND "failure" IS NULL
ORDER BY "run" DESC
LIMIT ?;
