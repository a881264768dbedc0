-- Purpose: returns all slots of the history, and the database's time.
-- Locks: none.
-- Index: none. history_add.sql writes at most 816 rows.
SELECT @utc_epoch_micros(@utc_now) AS now_micros,
    "step_micros" AS step_micros,
    "began_micros" AS began_micros,
    "published" AS published,
    "publish_failed" AS publish_failed,
    "publish_millis" AS publish_millis,
    "publish_timed" AS publish_timed,
    "applied" AS applied,
    "apply_failed" AS apply_failed,
    "apply_millis" AS apply_millis,
    "apply_timed" AS apply_timed,
    "dead" AS dead,
    "waiting" AS waiting,
    "queued" AS queued
FROM "consign_history"
LIMIT 1000;
