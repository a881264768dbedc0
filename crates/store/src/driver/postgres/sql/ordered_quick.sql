-- Purpose: a whole ordered claim, if fewer than :limit rows are due, and each is either a healthy first event of its aggregate or
--   waits for a SENDING row. Otherwise it changes nothing, and `is_simple` is false. It returns at least one row.
-- Needs: consign_delay
-- Locks: the claimed rows, without waiting.
-- Index: `idx_pending`, then a few `idx_aggregate` entries per row. Rows are found again by their address, because the plan is
--   kept, and a search by id may have chosen any index of an empty table.
-- Guards: all parts share one snapshot. A row that has changed since has another address, and is not claimed. The table must
--   have no other trigger on UPDATE, because only a transaction can check what that has done.
WITH page AS MATERIALIZED (
    SELECT due.*, due.ctid AS consign_address, due.tableoid AS consign_table
    FROM "outbox_event" AS due
    WHERE @is_due
        @own_partitions(due)
    ORDER BY @by_due_time(due)
    LIMIT :limit
), size AS MATERIALIZED (
    SELECT count(*) AS due_rows, count(*) < :limit AS is_whole FROM page
), heads AS MATERIALIZED (
    SELECT due.consign_address AS address, due."event_id" AS id,
        COALESCE(due."attempts" = 0 AND due."last_outcome" IS NULL AND due.consign_delay IS NULL
            AND @requested_delay(due) < 10000000
            AND COALESCE(@payload_size(due."payload"), 0) <= :payload_bytes_max
-- ? listed_lanes: AND @lane_of(due) IN (:lanes)
            AND COALESCE((@head_of(due)), due."event_id") = due."event_id"
            AND NOT (@is_behind_dead(due))
            AND (SELECT TRUE FROM pg_trigger WHERE tgrelid = due.consign_table AND tgtype & 16 <> 0
                AND NOT tgisinternal AND tgname <> 'consign_wake' LIMIT 1) IS NULL, FALSE) AS is_healthy
    FROM page AS due
    WHERE CASE WHEN (SELECT is_whole FROM size) THEN NOT @has_sending_row(due) END
), verdict AS MATERIALIZED (
    SELECT due_rows, head_rows, wait_micros AS next_due_micros,
        CASE WHEN NOT is_whole OR wait_micros <= :followers_within THEN FALSE WHEN head_rows = 0 THEN TRUE ELSE are_healthy
-- ? without_leader: AND @has_no_leader
        END AS is_simple,
        CASE WHEN due_rows = 0 THEN
            (SELECT TRUE FROM "outbox_event" WHERE "status" = 'SENDING' ORDER BY "available_at" LIMIT 1) IS NULL
        ELSE FALSE END AS has_no_claims
    FROM size,
        (SELECT count(*) AS head_rows, bool_and(is_healthy) AS are_healthy FROM heads) AS judged,
        (SELECT (SELECT @micros_between(@now, "available_at") FROM "outbox_event"
            WHERE "status" = 'NEW' AND "available_at" > @now ORDER BY "available_at" LIMIT 1) AS wait_micros OFFSET 0) AS next
), locked AS MATERIALIZED (
    SELECT ctid AS address, @micros_between(@now, "available_at") AS wait_micros,
-- ? with_records: (:prefix || @text("event_id")) COLLATE "C" AS public_id,
        @claimed_columns
    FROM "outbox_event"
    WHERE ctid = ANY (ARRAY(SELECT address FROM heads WHERE (SELECT is_simple FROM verdict)))
        AND @recheck("status" = 'NEW' AND "event_id" = ANY (ARRAY(SELECT id FROM heads)))
    @skip_locked
), marked AS (
    UPDATE "outbox_event"
    SET @mark_sending
    WHERE ctid = ANY (ARRAY(SELECT address FROM locked))
        AND @recheck("event_id" = ANY (ARRAY(SELECT locked.event_id FROM locked)))
    RETURNING "event_id" AS id
)
SELECT verdict.*, claimed.*
FROM verdict
LEFT JOIN (
    SELECT locked.*
-- ? with_records: , COALESCE((SELECT TRUE FROM "consign_effect_doubt" AS doubt WHERE doubt.event_id = public_id LIMIT 1),
-- ? with_records:     (SELECT TRUE FROM "consign_effect_result" AS result WHERE result.event_id = public_id LIMIT 1), FALSE) AS has_records
-- ? with_records: , (SELECT outbox FROM "consign_effect_result" ORDER BY outbox LIMIT 1) AS first_outbox
-- ? with_records: , (SELECT outbox FROM "consign_effect_result" ORDER BY outbox DESC LIMIT 1) AS last_outbox
    FROM locked
    WHERE locked.event_id = ANY (ARRAY(SELECT id FROM marked))
    OFFSET 0
) AS claimed ON TRUE;
