-- Purpose: the fragments that the statements of consumers share.

-- A marker with its comparison columns, last and as exact text. The stored names are returned too, to detect a collation that
-- treats two keys as equal.

-- @define marker_columns
@text("consumer_name") AS consumer_name,
    @text("business_key") AS business_key
-- ? event_id: , @text("event_id") AS event_id
-- ? comparison_version: , @integer("comparison_version") AS comparison_version
-- ? fingerprint: , @text("fingerprint") AS fingerprint
-- * comparison: , @text("comparison")

-- Records for operators. Payloads are binary, so @left truncates them by bytes.

-- @define conflict_columns
"id" AS id,
    "consumer_name" AS consumer_name,
    "business_key" AS business_key,
    "event_id" AS event_id,
    "existing_event_id" AS existing_event_id,
    "comparison" AS comparison,
    "existing" AS existing,
    "message_id" AS message_id,
    "message_type" AS message_type,
    "source" AS source,
    "headers" AS headers,
    @left("payload", :bytes_max) AS payload,
    "payload_bytes" AS payload_bytes,
    @left("existing_payload", :bytes_max) AS existing_payload,
    "existing_payload_bytes" AS existing_payload_bytes,
    "count" AS count,
    @printed("first_seen_at") AS first_seen_at,
    @printed("last_seen_at") AS last_seen_at,
    @printed("resolved_at") AS resolved_at,
    "resolution" AS resolution
-- @define dead_delivery_columns
"id" AS id,
    "consumer_name" AS consumer_name,
    "business_key" AS business_key,
    "message_id" AS message_id,
    "message_type" AS message_type,
    "source" AS source,
    "reason" AS reason,
    @integer("attempts") AS attempts,
    "headers" AS headers,
    @left("payload", :bytes_max) AS payload,
    "payload_bytes" AS payload_bytes,
    "count" AS count,
    @printed("first_seen_at") AS first_seen_at,
    @printed("last_seen_at") AS last_seen_at,
    @printed("resolved_at") AS resolved_at,
    "resolution" AS resolution

-- Whether a parked row has a place in the order of its aggregate. One with a version belongs to a sequential guard, which keeps
-- the order itself. PostgreSQL's index has the reason before the aggregate, so the reasons are listed.

-- @define reasons_with_place
'BEHIND', 'DEAD', 'HELD', 'REQUEUED', 'RETRY'
-- @define has_place
"reason" IN (@reasons_with_place) AND "aggregate" IS NOT NULL AND "version" IS NULL

-- What follows FROM to select those rows of the listed consumers and aggregates, and a join with the rows of one aggregate.

-- @define rows_of_listed_aggregates
"consign_parked_delivery" @force_index("idx_gap")
    WHERE "consumer_name" IN (:consumers) AND @has_place AND "aggregate" IN (:keys)
-- @define join_followers(of)
@join_in_order "consign_parked_delivery" AS waiting @force_index("idx_gap")
    ON waiting."consumer_name" = :consumer AND waiting."reason" = 'BEHIND' AND waiting."aggregate" = {of}."aggregate"

-- Whether a parked row is a message that waits. The other rows only keep the place of a dead letter.

-- @define is_waiting_message
"reason" <> 'DEAD'

-- When a parked message is tried next. No time makes one due that waits behind another.

-- @define next_try
CASE WHEN "reason" <> 'BEHIND' THEN @printed("due_at") END

-- Whether a marker has a timestamp that can be compared, and whether it lacks one.

-- @define is_dated(time)
{time} IS NOT NULL
-- @define is_undated(time)
NOT COALESCE(@is_dated({time}), FALSE)

-- Whether a marker follows a given one in key order.

-- @define follows_marker
("consumer_name", "business_key") > (:consumer, :key)

-- The end of a SELECT that must see the rows that made an INSERT fail, and a join that reads its left table first.

-- @define read_latest
-- @define join_in_order
JOIN
