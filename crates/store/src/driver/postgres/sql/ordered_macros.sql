-- Purpose: PostgreSQL's spellings of the macros for ordered claims.

-- NULL sorts last, so an event without `created_at` follows the other events of its aggregate.

-- @define undated
'infinity'

-- @define bytes_of(hex)
decode('{hex}', 'hex')

-- Hash-partitioned tables use the same function and survive pg_upgrade, so its values do not change between versions.

-- @define in_partitions(row)
(hashtextextended(@aggregate_name({row}) COLLATE "C", 0) & 2147483647) % :partition_count
    IN (SELECT @integer(unnest(string_to_array(:partitions, ','))))

-- The earliest rows of an aggregate that have a status, and meet a condition on `entry`.
--
-- PostgreSQL has no index hints, and the statistics of an outbox usually say that no row is NEW or SENDING. With equality
-- conditions, the planner may then read the whole backlog through `idx_pending`, or the whole table in order of `sequence`, for
-- each lookup. Only `idx_aggregate` can serve this row comparison and order. The scan ends after `limit` rows, even if those
-- have a later status. COALESCE hides the filter from the estimates: after ANALYZE of a backlog, the planner would expect so
-- few matches that it scanned the whole table instead.

-- @define earliest(of, status, limit, condition)
(SELECT * FROM (
    SELECT entry."event_id", entry."status", entry."aggregate_id", entry."available_at", entry."attempts", entry."payload"
-- ? aggregate_type: , entry."aggregate_type"
-- ? sequence: , entry."sequence"
        , entry."created_at"
-- ? last_outcome: , entry."last_outcome"
        , entry."locked_until", entry."event_type"
-- ? destination: , entry."destination"
-- ? delay: , entry.consign_delay
-- ? last_error: , entry."last_error"
    FROM "outbox_event" AS entry
    WHERE (entry."aggregate_id", entry."status") >= ({of}."aggregate_id", {status})
        AND entry."aggregate_id" <= {of}."aggregate_id"
        AND COALESCE(entry."status" <> {status} OR {condition}
            @and_same_order(entry, {of})
            , FALSE)
    ORDER BY entry."aggregate_id", entry."status", @aggregate_order(entry)
    LIMIT {limit}
) AS entry WHERE entry."status" = {status})

-- @define earliest_new(of, limit, condition)
SELECT earliest."event_id" FROM @earliest({of}, 'NEW', {limit}, {condition}) AS earliest
-- @define has_sending_row(of)
EXISTS @earliest({of}, 'SENDING', 1, TRUE)
-- @define follows_dead(of, row)
EXISTS (SELECT 1 FROM @earliest({of}, 'DEAD', 1, @is_in_order(entry)) AS dead WHERE @is_dead_before(dead, {row}))

-- @define first_push_type(of, status)
(SELECT CASE WHEN entry."status" = {status} THEN @text(entry."aggregate_type") END FROM "outbox_event" AS entry
    WHERE (entry."aggregate_id", entry."status") >= ({of}."aggregate_id", {status})
        AND entry."aggregate_id" <= {of}."aggregate_id"
        AND COALESCE(entry."status" <> {status} OR entry."route_key" = {of}."route_key", FALSE)
    ORDER BY entry."aggregate_id", entry."status", @aggregate_order(entry)
    LIMIT 1)

-- Without the ORDER BY, a plan made for an empty table may search all of `idx_aggregate`.

-- @define is_any_dead
(SELECT TRUE FROM "outbox_event" WHERE "status" = 'DEAD' ORDER BY "available_at" LIMIT 1) IS NOT NULL

-- The chains of the rows `head`, for ordered_chain.sql and ordered_chains.sql. OFFSET keeps the planner from moving the lookup
-- of `held` to each row of a chain.

-- @define chains_of(length)
SELECT follower."event_id" AS event_id,
    head."event_id" AS head,
    head.consign_held AS held,
    FALSE AS dead, -- ? !block
-- ? block: @is_dead_before(dead, follower) AND dead."status" IS NOT NULL AS dead,
    @link_columns(follower)
FROM (SELECT *, @has_sending_row(head) AS consign_held FROM head OFFSET 0) AS head
-- ? block: LEFT JOIN LATERAL (SELECT * FROM @earliest(head, 'DEAD', 1, @is_in_order(entry)) AS dead WHERE @is_any_dead) AS dead ON TRUE
CROSS JOIN LATERAL @earliest(head, 'NEW', {length}, NOT @is_scheduled(entry)) AS follower
ORDER BY @aggregate_order(follower)
