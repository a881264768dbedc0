-- Purpose: the fragments that the statements of operator commands share.

-- The status that a flag of its name selects. A literal lets the database use a partial index, which a parameter does not.

-- @define chosen_status
-- ? NEW: 'NEW'
-- ? SENDING: 'SENDING'
-- ? SENT: 'SENT'
-- ? DEAD: 'DEAD'
-- ? DISCARDED: 'DISCARDED'
-- ? !NEW !SENDING !SENT !DEAD !DISCARDED: :status

-- The rows after (>) or before (<) a position in `idx_pending`, in the form that the database can seek to.

-- @define seek(direction, time, id)
("available_at", "event_id") {direction} ({time}, {id})

-- The rows after one position in `idx_pending`, up to and including another.

-- @define has_position
@is_time("available_at") AND @usable_id("event_id")
-- @define is_between_positions
@has_position AND @seek_through(@timestamp(:last_due_at), :last_id)
-- ? after: AND @seek(>, @timestamp(:due_at), :id)
-- @define seek_through(time, id)
"available_at" <= {time} AND ("available_at", "event_id") <= ({time}, {id})

-- Whether an event names the destination, or names none and is routed there by its type; see operators/destination.rs.

-- @define has_destination
CASE WHEN
-- ? destination: @textual("destination") <> '' THEN @textual("destination") = :destination WHEN
-- @row WHEN
@exact(@left(COALESCE(@textual("event_type"), ''), :characters)) = :event_types THEN :here = 1
-- @end
END

-- Whether the row carries a consumer's message, in a table with `route_key`; see `PUSH_ROUTE_PREFIX`.

-- @define is_push
(COALESCE(@text("route_key"), '') LIKE 'consign-push.%')

-- Whether a relay, and not the producer, has set the due time of a row. A retry leaves out the rows that wait for a resume.

-- @define is_postponed
("attempts" > 0
-- ? last_outcome: OR "last_outcome" IS NOT NULL
-- ? last_error: OR @textual("last_error") <> ''
-- ? delay: OR consign_delay IS NOT NULL
    )
-- @define can_retry
@is_postponed
-- ? last_error: AND NOT (@contains(COALESCE(@textual("last_error"), ''), :pause))

-- Whether the row has the :mark of an outage. With `followers`, also whether it waits behind an earlier event.

-- @define awaits_recovery
(FALSE
-- ? last_error: OR @contains((@exact(@textual("last_error"))), :mark)
-- ? last_error followers: OR @textual("last_error") = :behind OR COALESCE(@textual("last_error"), '') = '' AND @is_postponed
    )

-- The conditions of operators/criteria.rs. @in_range is a range of `idx_pending`, and @matches needs the row.

-- @define in_range
"status" = @chosen_status
-- ? by_from: AND "available_at" >= @timestamp(:from)
-- ? by_to: AND "available_at" <= @timestamp(:to)
-- @define matches
TRUE
-- ? by_event_type: AND @exact(@textual("event_type")) = :event_type
-- ? by_key: AND (@exact(@text("aggregate_id")) = :key
-- ? by_key business_key: OR @exact(@text("business_key")) = :key
-- ? by_key: )
-- ? by_destination: AND @has_destination
-- ? by_push route_key: AND @exact(@text("route_key")) = :push_key
-- ? by_push !route_key: AND FALSE
-- ? by_error last_error: AND @contains((@exact(@textual("last_error"))), :error)
-- ? by_error !last_error: AND FALSE

-- Ends a WHERE clause on the table `listed`: skips the previous pages, and sorts by due time.

-- @define page_order
-- ? behind !newest: AND @seek(>, @timestamp(:due_at), :id)
-- ? behind newest: AND @seek(<, @timestamp(:due_at), :id)
ORDER BY listed."available_at", listed."event_id" -- ? !newest
-- ? newest: ORDER BY listed."available_at" DESC, listed."event_id" DESC

-- A replay's scan of the table `scanned`: a row's position as a result and as a sort key, and the rows behind :after.

-- @define replay_position
"event_id" -- ? !sequence
-- ? sequence: @text("sequence")
-- @define replay_order
scanned."event_id" -- ? !sequence
-- ? sequence: scanned."sequence"
-- @define is_past_replay_position
"event_id" IS NOT NULL
-- ? id_number: AND @usable_id("event_id")
-- ? id_bytes: AND @usable_id("event_id")
-- ? after sequence: AND "sequence" > :after
-- ? after !sequence: AND "event_id" > :after

-- A condition that holds at least for the ids that sort between two ids.

-- @define id_between(first, last)
"event_id" BETWEEN {first} AND {last}

-- A timestamp as text that @timestamp reads back.

-- @define cursor(time)
@printed({time})

-- When an event was sent, or else the given estimate.

-- @define sent_or(estimate)
-- ? sent_at: COALESCE("sent_at", {estimate})
-- ? !sent_at: {estimate}

-- Whether a timestamp column holds a point in time that can be printed and compared.

-- @define is_time(value)
TRUE

-- @textual lets string functions read an enum. @exact compares case and accents. @uncollated takes the collation of the column
-- that it is compared with, so that the index of that column applies.

-- @define textual(value)
{value}
-- @define exact(text)
{text}
-- @define uncollated(text)
{text}

-- @define payload_prefix(payload, length)
@left(@bytes({payload}), {length})

-- A large value of the row `listed`, in a query with ORDER BY.

-- @define unsorted(value)
{value}

-- Precedes a branch of a UNION that is in parentheses, because it has its own ORDER BY and LIMIT.

-- @define branch

-- @define pending_rows(status)
@branch (SELECT @index_hint(waiting, "idx_pending") @micros_between("created_at", @now)
-- ? delay: - @delay
        AS age_micros,
    COALESCE("available_at" <= @now OR "attempts" > 0
-- ? last_outcome: OR "last_outcome" IS NOT NULL
        , FALSE) AS pending
FROM "outbox_event" AS waiting @ignore_order_index
WHERE "status" = {status}
ORDER BY waiting."available_at", waiting."event_id"
LIMIT :limit)

-- @define sampled_rows(status)
@branch (SELECT @index_hint(sampled, "idx_pending") "event_id" AS event_id,
    @text("event_type") AS event_type,
    "status" = 'SENDING' AS claimed,
    @integer("attempts") AS attempts,
    @micros_between("created_at", @now) AS age_micros,
    @micros_between("available_at", @now) AS overdue_micros,
    COALESCE("locked_until" > @now, FALSE) AS leased,
    @is_wakeable(sampled) AS is_follower
-- ? delay: , consign_delay IS NOT NULL AS postponed
-- ? destination: , @text("destination") AS destination
-- ? last_outcome: , @text("last_outcome") AS last_outcome
-- ? last_error: , @left(@text("last_error"), 1024) AS last_error
FROM "outbox_event" AS sampled @ignore_order_index
WHERE "status" = {status}
-- ? later: AND "available_at" > @now
-- ? recent: AND "available_at" <= @now
ORDER BY sampled."available_at", sampled."event_id" -- ? !recent
-- ? recent: ORDER BY sampled."available_at" DESC, sampled."event_id" DESC
LIMIT :limit)

-- @define dead_event_columns
"event_id" AS event_id,
    @text("status") AS status,
    @text("event_type") AS event_type,
    @text("aggregate_id") AS aggregate_id,
    @integer(COALESCE("attempts", 0)) AS attempts,
    @printed("created_at") AS created_at
-- ? aggregate_type: , @text("aggregate_type") AS aggregate_type
-- ? business_key: , @text("business_key") AS business_key
-- ? destination: , @text("destination") AS destination
-- ? last_error: , @text("last_error") AS last_error
-- ? last_outcome: , @text("last_outcome") AS last_outcome

-- @define walked_columns
"event_id" AS event_id,
    @bytes("payload") AS payload,
    @integer("attempts") AS attempts,
    @event_columns,
-- ? delay: @delay AS delay_micros,
    @text("status") AS status
-- ? sent_at: , @seconds_between("sent_at", @now) AS sent_seconds

-- The columns of a table scan; see `CellForm` in driver/cell.rs. Each gives two values: the extra information that its form
-- needs, and the column's value.

-- @define cell_raw(column)
NULL, {column}
-- @define cell_printed(column)
NULL, @text({column})
-- @define cell_bits(column)
NULL, @text(CAST({column} AS INTEGER))
-- @define cell_timestamp(column)
@text(EXTRACT(EPOCH FROM {column})), @text(CAST({column} AS TIMESTAMP))
