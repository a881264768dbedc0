-- Purpose: the fragments of the statements on an append-only table, which has the alias `intake`. The list `column` holds the
--   columns that are read as text: the aggregate's type and id, the event type, and the headers.

-- @define intake_table
"append_only_table" AS intake @force_index("key_index")

-- The id as the relay reads it. A number is read as text, so that it cannot be misread after its column's type has changed.

-- @define intake_id
-- ? id_bytes: intake."event_id"
-- ? !id_bytes: @text(intake."event_id")

-- A column as text. The relay rejects a value that reaches this length.

-- @define intake_text(value)
@left(@text({value}), 65536)

-- Whether a payload is read together with its row. A read of `listed` rows takes any payload that may be published.

-- @define is_read
-- ? listed: @payload_size(intake."payload") <= :bytes_max
-- ? !listed: @is_light(intake."payload")
-- @define is_light(payload)
@is_small({payload})

-- Any key but a UUID can come again for another event, after a failover or a TRUNCATE. A late DELETE must not remove that
-- event, so it also compares this checksum. Each driver defines @row_key, the id as text, and @content_checksum.

-- @define intake_checksum
-- ? id_uuid: 0
-- ? id_bytes: 0
-- ? !id_uuid !id_bytes: CASE WHEN @id_characters LIKE '________-____-____-____-____________' THEN 0 ELSE @content_checksum END
-- @define id_characters
@row_key

-- A value of the row's entry in consign_passed_by; NULL without an entry.

-- @define passed(value)
(SELECT {value} FROM consign_passed_by AS passed WHERE passed.outbox = :outbox AND passed.row_key = @row_key)

-- The fence. It may take a share lock on the lease, so it belongs only in statements that commit by themselves.

-- @define is_leader
EXISTS (SELECT 1 FROM consign_partition AS lease
    WHERE lease.outbox = :leased AND lease.partition_count = 0 AND lease.partition_number = 0
        AND lease.token = :token AND lease.lease_until > @now)

-- These two make an interval of the microseconds between them, which may span lines.

-- @define micros_begin
-- @define micros_end
* INTERVAL '1 microsecond'
