-- Purpose: returns all pauses. Every relay and consumer process runs it every two seconds.
-- Locks: none.
-- Index: none; the table has at most one row per destination and consumer.
SELECT "subject" AS subject,
    @utc_printed("paused_at") AS paused_at,
    @seconds_between("paused_at", @utc_now) AS age_seconds,
    "actor" AS actor,
    "note" AS note
FROM "consign_pause"
ORDER BY "subject";
