-- Purpose: the fragments that statements on an outbox table share. A parameter `row` is a table alias with its dot, or empty.

-- Whether a row can be addressed by its id. Other rows are skipped, and `doctor` reports them.

-- @define usable_id(id)
{id} IS NOT NULL

-- The value of `attempts` after a claim. It is capped, so that an overflow cannot make a row unclaimable.

-- @define next_attempt
(@least(@integer(COALESCE("attempts", 0)), 2147483646) + 1)

-- Whether the lease of a NEW row's last claim has expired. If that was a retry, the row is a suspected poison message: the tasks
-- that crash together may have few attempts left, so they must not run together again.

-- @define was_swept(row)
-- ? last_outcome: COALESCE({row}"last_outcome" IN ('swept', 'suspect'), FALSE)
-- ? !last_outcome: ({row}"locked_until" IS NOT NULL)
-- @define is_suspect(row)
COALESCE(@was_swept({row}) AND {row}"attempts" >= 2, FALSE)

-- The delay that the producer requested, in microseconds, for tables with the flag `delay`. The retry policy excludes it from
-- an event's age, so an UPDATE saves it before a relay first overwrites `available_at`. @save_delay must precede the
-- assignments to `available_at` and `last_outcome`, because MySQL assigns from left to right.

-- @define delay_of(row)
COALESCE({row}consign_delay, CASE WHEN {row}"last_outcome" IS NULL
    THEN @greatest(@micros_between({row}"created_at", {row}"available_at"), 0) END, 0)
-- @define delay
@delay_of()
-- @define save_delay
-- ? delay: consign_delay = @delay,

-- Like @save_delay, for a row that becomes SENT or DEAD: a replay or requeue must still know its due time (core/src/due.rs).
-- Only a delay of an hour or more is saved, so that other rows do not grow. An event that was made due early counts from now.

-- @define keep_long_delay
-- ? delay: consign_delay = CASE WHEN "available_at" > "created_at" AND @delay >= 3600000000
-- ? delay:     THEN @least(@delay, @micros_between("created_at", @now)) ELSE consign_delay END,

-- Whether a pending row was sent before, and someone has reset it by hand and cleared `sent_at`. A relay never returns a row to
-- NEW without a `last_outcome` of its own.

-- @define lost_sent_at
("sent_at" IS NULL AND ("last_outcome" = 'confirmed' OR ("last_outcome" IS NULL AND "attempts" > 0)
-- ? inline: OR consign_sent_by IS NOT NULL
    ))

-- A time that changes with each replay, requeue or reset, for the header `consign-publication`. A replay keeps `sent_at` through
-- its retries, and a claim gives a reset row a new one. A requeue leaves no such trace, so its retries return to the label of the
-- attempts before it. If the broker then drops the message, it has stored one of those attempts.

-- @define resent_micros
CASE
        WHEN "last_outcome" = 'requeued' THEN @utc_epoch_micros("available_at")
        WHEN "last_outcome" = 'confirmed' OR @lost_sent_at THEN @utc_epoch_micros(@now)
        ELSE @utc_epoch_micros("sent_at")
    END

-- A timestamp with MySQL's ON UPDATE keeps its value only if the statement assigns it (MySQL manual, Automatic Initialization
-- and Updating for TIMESTAMP and DATETIME). Every UPDATE of the outbox therefore has a @keep for each timestamp that it does
-- not set.

-- @define keep(column)
-- ? keep_{column}: , "{column}" = "{column}"

-- The size of the payload as it is published, and whether a claim reads it together with its row. Select the payload itself
-- with @bytes("payload").

-- @define payload_size(payload)
OCTET_LENGTH({payload})
-- @define is_small(payload)
@payload_size({payload}) <= 4096

-- The columns that `claim::stored` reads, except for event_id, payload and attempts. The database computes ages and timestamps
-- in the session's time zone; the relay never interprets a date.

-- @define event_columns
@bytes(@text("aggregate_id")) AS aggregate_id,
    @bytes("event_type") AS event_type,
    @epoch_micros("created_at") AS created_at_micros,
    @micros_between("created_at", @now) AS age_micros
-- ? aggregate_type: , @bytes("aggregate_type") AS aggregate_type
-- ? aggregate_version: , @integer("aggregate_version") AS aggregate_version
-- ? destination: , @bytes("destination") AS destination
-- ? route_key: , @bytes("route_key") AS route_key
-- ? headers: , @bytes("headers") AS headers
-- ? business_key: , @bytes("business_key") AS business_key
-- ? last_outcome: , "last_outcome" IS NOT NULL AS repeated
