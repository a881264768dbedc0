-- Purpose: returns the run row or the call row that a client package keeps for a task's key.
-- Locks: none; with `locked` the row, which keeps a run from beginning.
-- Index: primary key.
-- Why: the packages write the end of a lease in UTC.
SELECT "state" AS state,
    @integer(CASE WHEN "updated_at" > @utc_now THEN 1 ELSE 0 END) AS is_live
FROM "consign_progress"
WHERE "consumer_name" = :consumer AND "aggregate" = :key
-- ? locked: @for_update
;
