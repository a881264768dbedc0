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

-- Whether a failed parked message holds back its aggregate: for a limited time, and then only while its retry is due.

-- @define still_holds_back
("parked_at" > @before(@now, :age) OR "due_at" <= @now)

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
