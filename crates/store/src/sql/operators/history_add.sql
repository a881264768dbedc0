-- Purpose: adds the samples of one process to three rings of slots: 10 seconds for an hour, 5 minutes for a day, and an hour
--   for a week.
-- Locks: the slots, in the same order in every process.
-- Index: primary key.
-- Why: a new turn of a ring overwrites the old one, so the table never exceeds 816 rows and needs no clean-up. Counts are added.
--   Every process sees the same backlog, so its highest value is kept. MySQL assigns from left to right, so "began_micros" is
--   assigned last.
INSERT INTO "consign_history" (
    "step_micros", "slot", "began_micros", "published", "publish_failed", "publish_millis", "publish_timed",
    "applied", "apply_failed", "apply_millis", "apply_timed", "dead", "waiting", "queued"
)
SELECT step, began % span, began,
    SUM(new_published), SUM(new_publish_failed), SUM(new_publish_millis), SUM(new_publish_timed),
    SUM(new_applied), SUM(new_apply_failed), SUM(new_apply_millis), SUM(new_apply_timed),
    SUM(new_dead), MAX(new_waiting), MAX(new_queued)
FROM (
    SELECT samples.*, step, span, taken - taken % step AS began
    FROM (
-- @row UNION ALL
        SELECT @utc_epoch_micros(@utc_now) - @integer(:age) AS taken,
            @integer(:published) AS new_published,
            @integer(:publish_failed) AS new_publish_failed,
            @integer(:publish_millis) AS new_publish_millis,
            @integer(:publish_timed) AS new_publish_timed,
            @integer(:applied) AS new_applied,
            @integer(:apply_failed) AS new_apply_failed,
            @integer(:apply_millis) AS new_apply_millis,
            @integer(:apply_timed) AS new_apply_timed,
            @integer(:dead) AS new_dead,
            @integer(:waiting) AS new_waiting,
            @integer(:queued) AS new_queued
-- @end
    ) AS samples
    CROSS JOIN (
        SELECT 10000000 AS step, 3600000000 AS span
        UNION ALL SELECT 300000000, 86400000000
        UNION ALL SELECT 3600000000, 604800000000
    ) AS rings
) AS placed
GROUP BY step, span, began
ORDER BY step, began
@upsert("step_micros", "slot")
    @history_sum("published"),
    @history_sum("publish_failed"),
    @history_sum("publish_millis"),
    @history_sum("publish_timed"),
    @history_sum("applied"),
    @history_sum("apply_failed"),
    @history_sum("apply_millis"),
    @history_sum("apply_timed"),
    @history_sum("dead"),
    @history_peak("waiting"),
    @history_peak("queued"),
    "began_micros" = @new("began_micros");
