-- Purpose: the fragments that the statements of ordered claims share. `row`, `of` and `other` are table aliases.

-- The order within an aggregate. @undated stands for a missing `created_at`, and must sort where the database sorts NULL.

-- @define aggregate_order(row)
-- ? sequence: {row}."sequence"
-- ? !sequence: {row}."created_at", {row}."event_id"
-- @define undated
'1000-01-01'
-- @define precedes(row, other)
-- ? sequence: {row}."sequence" < {other}."sequence"
-- ? !sequence: (COALESCE({row}."created_at", @undated), {row}."event_id")
-- ? !sequence:     < (COALESCE({other}."created_at", @undated), {other}."event_id")

-- If each destination has its own order, an aggregate counts as another one for each. receivers.rs then replaces @receiver.

-- @define receiver(row)
LENGTH({row}."event_type")
-- @define bytes_of(hex)
X'{hex}'
-- @define same_aggregate(row, of)
{row}."aggregate_id" = {of}."aggregate_id"
    @and_same_order({row}, {of})
-- @define and_same_order(row, of)
-- ? aggregate_type: AND @same({row}."aggregate_type", {of}."aggregate_type")
-- ? receiver: AND @receiver({row}) = @receiver({of})

-- A delayed row takes its place at its due time (core/src/chain_plan/schedule.rs). Up to ten seconds may be a clock that is ahead.

-- @define requested_delay(row)
-- ? !delay: 0
-- ? delay: @delay_of({row}.)
-- @define is_created_before_due(row, delayed)
-- ? !delay: FALSE
-- ? delay: COALESCE(@requested_delay({delayed}) > 10000000
-- ? delay:     AND @micros_between({delayed}."created_at", {row}."created_at") < @requested_delay({delayed}), FALSE)
-- @define is_due_later(row, other)
-- ? !delay: FALSE
-- ? delay: COALESCE(@requested_delay({row}) > 10000000
-- ? delay:     AND @micros_between({row}."created_at", {other}."created_at") + @requested_delay({other})
-- ? delay:         < @requested_delay({row}), FALSE)
-- @define goes_before(row, other)
(@precedes({row}, {other}) AND NOT @is_due_later({row}, {other}) OR @precedes({other}, {row}) AND @is_due_later({other}, {row}))
-- @define schedule_columns(row)
@integer(@requested_delay({row})) AS delay_micros,
    @micros_between({row}."created_at", @now) AS age_micros

-- Whether a DEAD row comes before another. It may have lost its own delay, and then counts from its creation.

-- @define is_dead_before(dead, row)
(@precedes({dead}, {row}) OR @is_created_before_due({dead}, {row}))

-- Whether a NEW row waits for a time that its producer has chosen, so that chains leave it out. A relay that moves a due time
-- always sets `last_outcome` or `consign_delay`. Up to ten seconds (SCHEDULE_MIN in claim.rs) may be a clock that is ahead.

-- @define is_scheduled(row)
-- ? !delay: FALSE
-- ? delay: COALESCE({row}."available_at" > @now AND {row}."last_outcome" IS NULL AND {row}.consign_delay IS NULL
-- ? delay:     AND COALESCE({row}."attempts", 0) = 0
-- ? delay:     AND @micros_between({row}."created_at", {row}."available_at") > 10000000, FALSE)

-- A DEAD row with this lease token blocks nothing. It is older than its outbox's ordered mode (first_start.rs), or its handler
-- has recorded the failure. Nor does a dead call to a third party, whose receiver is negative.

-- @define unordered_token
'00000000000000000000000000000001'
-- @define is_in_order(row)
({row}."lease_token" IS NULL OR {row}."lease_token" <> @unordered_token)
-- ? receiver: AND @receiver({row}) >= 0

-- Lookups in `idx_aggregate`, where the first entry of a status is the earliest. The redundant sort by aggregate_id makes both
-- MySQL and MariaDB read that index in order. The hints prevent a scan of all SENDING or DEAD rows per row.

-- @define without_prefetch(row)
-- @define head_of(of)
@earliest_new({of}, 1, TRUE)
-- @define chain_of(of, limit)
@earliest_new({of}, {limit}, NOT @is_scheduled(entry))
-- @define earliest_new(of, limit, condition)
SELECT entry."event_id" AS event_id FROM "outbox_event" AS entry @force_index("idx_aggregate")
    WHERE @same_aggregate(entry, {of}) AND entry."status" = 'NEW' AND {condition}
        @without_prefetch(entry)
    ORDER BY entry."aggregate_id", @aggregate_order(entry)
    LIMIT {limit}
-- @define has_sending_row(of)
EXISTS (SELECT 1 FROM "outbox_event" AS sending @force_index("idx_aggregate")
    WHERE @same_aggregate(sending, {of}) AND sending."status" = 'SENDING'
        @without_prefetch(sending))
-- @define follows_dead(of, row)
EXISTS (SELECT 1 FROM "outbox_event" AS dead @force_index("idx_aggregate")
    WHERE @same_aggregate(dead, {of}) AND dead."status" = 'DEAD' AND @is_dead_before(dead, {row}) AND @is_in_order(dead)
        @without_prefetch(dead))

-- The aggregate type of the first row with this status among the pushes of the same consumer and aggregate id.

-- @define first_push_type(of, status)
(SELECT @text(entry."aggregate_type") FROM "outbox_event" AS entry @force_index("idx_aggregate")
    WHERE entry."aggregate_id" = {of}."aggregate_id" AND entry."status" = {status} AND entry."route_key" = {of}."route_key"
    ORDER BY entry."aggregate_id", @aggregate_order(entry)
    LIMIT 1)

-- Whether an earlier DEAD event blocks the row. The aggregate is searched only if any row is DEAD.

-- @define is_behind_dead(row)
-- ? !block: FALSE
-- ? block: @is_any_dead AND @follows_dead({row}, {row})
-- @define is_any_dead
EXISTS (SELECT 1 FROM "outbox_event" AS any_dead WHERE any_dead."status" = 'DEAD')

-- Whether a NEW row was due, and a claim has postponed it behind an earlier event. Any other change of the due time, by a relay or
-- by the application, ends the equality.

-- @define is_wakeable(row)
-- ? delay: COALESCE({row}."locked_until" = {row}."available_at" AND {row}.consign_delay IS NOT NULL, FALSE)
-- ? !delay: FALSE

-- Three columns of a waiting row: its attempts, and whether sweeps ended the latest one and the latest two.

-- @define attempt_history(row)
@integer(COALESCE({row}."attempts", 0)) AS attempts,
    @was_swept({row}.) AS swept,
    @is_suspect({row}.) AS suspect

-- The columns of a chain's row that follow `held` and `dead`.

-- @define link_columns(row)
@micros_between(@now, {row}."available_at") AS wait_micros,
    @payload_size({row}."payload") AS payload_bytes,
    @attempt_history({row}),
    @last_error_of({row}) AS last_error,
    @lane_of({row}) AS lane,
    @is_wakeable({row}) AS marked,
    @schedule_columns({row})
-- @define last_error_of(row)
-- ? last_error: @left(@text({row}."last_error"), 1024)
-- ? !last_error: NULL

-- A locked row, with the values that it will have once claimed.

-- @define claimed_columns
"event_id" AS event_id,
    @bytes("payload") AS payload,
    @next_attempt AS attempts,
    @event_columns
-- ? delay: , @delay AS delay_micros
-- ? labelled: , @resent_micros AS resent_micros

-- The payload size of a row from a derived table. A driver either carries it through that table or looks it up afterwards.

-- @define carried_size
, @payload_size("payload") AS payload_bytes
-- @define size_of(row)
{row}.payload_bytes
-- @define looked_up_size(row)
(SELECT MAX(@payload_size(measured."payload")) FROM "outbox_event" AS measured WHERE measured."event_id" = {row}."event_id")

-- Limits a query to the relay's partitions, which :partitions lists with commas. Drivers that lock rows spell @in_partitions.
-- Every relay may claim an event without an aggregate.

-- @define own_partitions(row)
-- ? shared: AND ({row}."aggregate_id" IS NULL OR @in_partitions({row}))
-- @define aggregate_name(row)
CONCAT_WS('/',
-- ? aggregate_type: {row}."aggregate_type",
    {row}."aggregate_id")

-- The due rows that have waited longest.

-- @define due_page
SELECT @index_hint(waiting, "idx_pending")
    "event_id", "aggregate_id", "attempts", "available_at", "created_at" @carried_size,
    @lane_of(waiting) AS lane, @is_wakeable(waiting) AS marked
-- ? aggregate_type: , "aggregate_type"
-- ? sequence: , "sequence"
-- ? delay: , consign_delay
-- ? receiver: , "event_type"
-- ? receiver destination: , "destination"
-- ? last_outcome: , "last_outcome"
-- ? !last_outcome: , "locked_until"
FROM "outbox_event" AS waiting
WHERE "status" = 'NEW'
    AND "available_at" <= @now
    AND @usable_id("event_id")
    @own_partitions(waiting)
    @in_lanes(waiting, @lane_of(waiting))
ORDER BY @by_due_time(waiting)
LIMIT :limit

-- What precedes a branch of a UNION that has its own ORDER BY and LIMIT.

-- @define union_branch

-- For tables without `idx_aggregate`: all NEW rows, each with its aggregate's first event, its place in the chain, and any
-- blocker. Payloads stay out of the sorts. An event without an aggregate is its own first event.

-- @define by_aggregate(row)
PARTITION BY "aggregate_id"
-- ? aggregate_type: , "aggregate_type"
-- ? receiver: , @receiver({row})
-- @define and_has_id
AND "event_id" IS NOT NULL
-- @define first_dead_created_at
MIN(CASE WHEN "status" = 'DEAD' AND @is_in_order(unfinished) THEN "created_at" END) OVER (@by_aggregate(unfinished))
-- @define scanned_rows
SELECT waiting."event_id" AS event_id,
    waiting.head AS head,
    waiting.held AS held,
    waiting.dead AS dead,
    @micros_between(@now, waiting."available_at") AS wait_micros,
    @looked_up_size(waiting) AS payload_bytes,
    @attempt_history(waiting),
    NULL AS last_error,
    waiting.lane AS lane,
    FALSE AS marked,
    @schedule_columns(waiting)
FROM (
    SELECT "event_id", "status", "attempts", "available_at", "created_at", "aggregate_id", @lane_of(unfinished) AS lane
-- ? delay: , consign_delay
-- ? aggregate_type: , "aggregate_type"
-- ? last_outcome: , "last_outcome"
-- ? !last_outcome: , "locked_until"
        , CASE WHEN "aggregate_id" IS NULL THEN "event_id"
            ELSE FIRST_VALUE("event_id") OVER (@by_aggregate(unfinished) ORDER BY "status" <> 'NEW', @aggregate_order(unfinished))
            END AS head
        , CASE WHEN NOT @is_scheduled(unfinished) THEN ROW_NUMBER()
            OVER (@by_aggregate(unfinished) ORDER BY "status" <> 'NEW' OR @is_scheduled(unfinished), @aggregate_order(unfinished))
            END AS place
        , CASE WHEN "aggregate_id" IS NULL THEN 0
            ELSE MAX(CASE WHEN "status" = 'SENDING' THEN 1 ELSE 0 END) OVER (@by_aggregate(unfinished))
            END AS held
        , CASE WHEN "aggregate_id" IS NULL THEN 0
-- ? delay: WHEN @delay > 10000000 AND @micros_between("created_at", @first_dead_created_at) < @delay THEN 1
            ELSE MAX(CASE WHEN "status" = 'DEAD' AND @is_in_order(unfinished) THEN 1 ELSE 0 END)
                OVER (@by_aggregate(unfinished) ORDER BY @aggregate_order(unfinished) ROWS UNBOUNDED PRECEDING)
            END AS dead
    FROM "outbox_event" AS unfinished
-- ? block: WHERE "status" IN ('NEW', 'SENDING', 'DEAD')
-- ? !block: WHERE "status" IN ('NEW', 'SENDING')
        @and_has_id
) AS waiting
WHERE waiting."status" = 'NEW'
    AND @usable_id(waiting."event_id")
