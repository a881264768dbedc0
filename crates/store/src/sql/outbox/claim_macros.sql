-- Purpose: the fragments of the statements that append, claim and settle. The outbox has the alias `due` in a claim's queries.

-- The rows that a claim may take. The clock is in the session's time zone, which is the producers'.

-- @define is_due
due."status" = 'NEW'
    AND due."available_at" <= @now
    AND @usable_id(due."event_id")
    @in_lanes(due, @lane_of(due))

-- A row's lane, as `Lane` in core/src/lanes.rs spells it.

-- @define lane_of(row)
@exact_bytes(@concat(@concat(@lane_kind({row}), @lane_prefix({row})), COALESCE(@text({row}."event_type"), '')))
-- @define lane_kind(row)
CASE WHEN {row}."attempts" > 0 THEN 'r' ELSE 'f' END
-- @define lane_prefix(row)
-- ? destination: @concat(COALESCE(@text({row}."destination"), ''), '/')
-- ? !destination: '/'

-- Limits a query to the lanes that a claim wants, and to a window of the pending index (outbox/relay/lanes.rs). COALESCE keeps the
-- list away from the planner. The list's entry 'suspect' stands for all suspected poison messages.

-- @define in_lanes(row, lane)
-- ? except_lanes: AND NOT COALESCE({lane} IN (:lanes), FALSE)
-- ? except_lanes: AND NOT (@is_suspect({row}.) AND @exact_bytes('suspect') IN (:lanes))
-- ? only_lanes: AND COALESCE({lane} IN (:lanes), FALSE)
    @in_window
-- @define in_window
-- ? hinted: AND "available_at" >= @before(@now, :due_for)
-- ? window_start: AND @seek(>, @timestamp(:due_at), :id)
-- ? window_end: AND @seek_through(@timestamp(:last_due_at), :last_id)
-- @define by_due_time(row)
-- ? !newest: {row}."available_at", {row}."event_id"
-- ? newest: {row}."available_at" DESC, {row}."event_id" DESC
-- @define lane_columns
-- ? lanes: @lane_of(due) AS lane, @micros_between(@now, due."available_at") AS wait_micros,

-- The same rows from the bookmark (:place, :event_id) on, but from ten seconds ago at the latest, to catch late commits. Only
-- the database interprets the bookmark's timestamp, which @place returns.

-- @define is_due_from_bookmark
@is_due
    AND (due."available_at", due."event_id") >= (@least(@timestamp(:place), @before(@now, 10000000)), :event_id)
-- @define place
@printed(due."available_at")

-- The columns that `claim::Due` reads. With `whole`, small payloads are returned with their rows to save a second query, and
-- their `payload_bytes` is NULL. Other payloads are only measured, since the claim may skip them.

-- @define claim_columns
due."event_id" AS event_id,
    @next_attempt AS attempts,
-- ? !in_sequence: @place AS place,
-- ? in_sequence: NULL AS place,
    @was_swept(due.) AS swept,
    @is_suspect(due.) AS suspect,
-- ? delay: @delay AS delay_micros,
-- ? labelled: @resent_micros AS resent_micros,
-- ? !whole: @measured_payload AS payload_bytes
-- ? whole: CASE WHEN @is_small("payload") THEN NULL ELSE @payload_size("payload") END AS payload_bytes,
-- ? whole: CASE WHEN @is_small("payload") THEN @bytes("payload") END AS payload,
-- ? whole: @event_columns
-- @define measured_payload
@payload_size("payload")

-- A condition in a statement that finds its rows by id. It must not make the database choose another index.

-- @define recheck(condition)
{condition}

-- Ends the WHERE clause of a claim's first query. That query may keep its plan, but the searches by id that follow must not.

-- @define then_plan_anew

-- The assignments of a claim. Without a `sent_at`, the retry of a row that was reset by hand would have the label of its first
-- publication, and a FIFO queue would drop it. That assignment precedes `attempts`, because MySQL assigns from left to right.

-- @define mark_sending
"status" = 'SENDING',
-- ? room: consign_room = NULL,
-- ? labelled: "sent_at" = CASE WHEN @lost_sent_at THEN @now ELSE "sent_at" END,
    "lease_token" = :token,
    "locked_until" = @after(@now, :lease),
    "attempts" = @next_attempt
    @keep(created_at) @keep(available_at) @keep(sent_at)
-- @define has_no_leader
NOT EXISTS (SELECT 1 FROM "consign_partition" AS leader WHERE leader."outbox" = :outbox
    AND leader."partition_count" = 0 AND leader."partition_number" = 0 AND leader."lease_until" > @now)

-- The rows of :ids that the claim with :token still holds.

-- @define is_held
"event_id" IN (:ids)
    AND @recheck("status" = 'SENDING')
    AND "lease_token" = :token

-- The lease token in the form in which it was bound.

-- @define token
"lease_token"

-- The assignments of a successful publish. `inline` records the success in the row itself, which saves a log row. It precedes
-- `locked_until`, because MySQL assigns from left to right.

-- @define mark_sent
"status" = 'SENT',
    @keep_long_delay
-- ? inline: consign_sent_by = :relay, consign_claimed_at = @before("locked_until", :lease),
-- ? room: consign_room = NULL,
    "lease_token" = NULL,
    "locked_until" = NULL
-- ? sent_at: , "sent_at" = @now
-- ? last_outcome: , "last_outcome" = 'confirmed'
-- ? last_error: , "last_error" = NULL
    @keep(created_at) @keep(available_at)

-- In exclusive mode, rows stay NEW while they are published. The leader remembers the @checksum of each row, which detects
-- edits, requeues and settles. It covers the id and every column of the message, but not the application's other columns.
-- Each database with exclusive mode defines it.

-- @define is_unchanged
@recheck("status" = 'NEW')
    AND @recheck(@checksum IN (:checksums))

-- The rows that the leader lists, in statements that also test the status. MySQL would otherwise take the order index for a
-- list of most NEW rows, and touch the locks of other rows.

-- @define use_id_key
-- ? keyed order_index: @force_index(PRIMARY)
-- @define is_leaders_row
"event_id" IN (:ids)

-- Flags the rows of the leader's read that another transaction may have locked, if the database shows that.

-- @define may_be_locked
FALSE

-- The public form of an id that is not binary, for the attempt log.

-- @define logged_id
-- ? !id_prefix: @left(@text("event_id"), 255)
-- ? id_prefix: @left(@concat(:prefix, @text("event_id")), 255)

-- The time that a producer stores in `column`. It is in the relay's time zone, regardless of the producer's session.

-- @define relay_now(column)
@now

-- The end of append.sql.

-- @define append_end

-- The end of a statement that locks the leader's lease.

-- @define limit_idle_time
