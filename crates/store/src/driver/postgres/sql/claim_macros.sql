-- Purpose: PostgreSQL's spellings of the claim macros.

-- Statistics usually show no NEW or SENDING rows, so the planner would search a whole backlog by its status. No index matches
-- a COALESCE.

-- @define recheck(condition)
COALESCE({condition}, FALSE)

-- Changes KEPT_PLANS in scripts.rs to NEW_PLANS, which as a statement of its own would cost a round trip. The server
-- evaluates a subquery without references to the table once, before it reads any row.

-- @define then_plan_anew
AND (SELECT set_config('plan_cache_mode', 'force_custom_plan', TRUE) || set_config('enable_sort', 'on', TRUE)) IS NOT NULL

-- The cast is cheaper than to_char().

-- @define place
@text(due."available_at")

-- The column may be a uuid.

-- @define token
REPLACE(CAST("lease_token" AS TEXT), '-', '')

-- xmin would be cheaper, but it also changes when the application updates a column of its own, which would cause a duplicate.
-- json has no hash function, and the hash of a case-insensitive text ignores case.

-- @define checksum
hash_record_extended(ROW("event_id", "available_at", "attempts", "created_at",
-- ? business_key: @exact_text("business_key"),
-- ? destination: @exact_text("destination"),
-- ? route_key: @exact_text("route_key"),
-- ? headers: @exact_text("headers"),
-- ? aggregate_type: @exact_text("aggregate_type"),
-- ? aggregate_version: "aggregate_version",
    @exact_text("aggregate_id"), @exact_text("event_type"), @exact_text("payload")), 0)
-- @define exact_text(value)
CAST({value} AS TEXT) COLLATE "C"

-- Consecutive numbers are found faster than random ids.

-- @define is_leaders_row
"sequence" IN (:sequences)

-- A row lock is a write, and its COMMIT waits for the disk. But every lock, update and delete sets xmax (manual, System
-- Columns), so a row whose xmax is 0 has no lock.

-- @define may_be_locked
due.xmax <> '0'

-- Only a timestamp without a time zone needs a conversion. AT TIME ZONE reads the sign of an offset as POSIX does, unless the
-- offset is an interval.

-- @define relay_now(column)
-- ? zoned_{column}: @now
-- ? !zoned_{column}: CASE WHEN @text(:time_zone) ~ '^[+-]' THEN @now AT TIME ZONE CAST(@text(:time_zone) AS INTERVAL)
-- ? !zoned_{column}:     ELSE @now AT TIME ZONE COALESCE(@text(:time_zone), 'UTC') END

-- An error would abort the producer's transaction before a taken key could be explained. ON CONFLICT names no columns, because
-- that would need a unique key on the id, and the right to read it.

-- @define append_end
-- ? numbered: RETURNING "event_id" AS event_id
-- ? !numbered: ON CONFLICT DO NOTHING

-- Every statement runs in a transaction, which a pooler and the session's settings need.

-- @define limit_idle_time
RETURNING set_config('idle_in_transaction_session_timeout', '2s', TRUE)
