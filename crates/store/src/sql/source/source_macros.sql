-- Purpose: the fragments of the statements on a source table, which has the alias @source. The list `column` holds the columns
--   of the checksum. outbox/source/fragments.rs writes the macros that depend on the table's settings:
--   @id_value, @payload, @created_at, @scheduled_at, @sequence_text and @text_columns read a row.
--   @available_at is the later of @scheduled_at and the end of the minimum age.
--   @aggregate_type, @aggregate_id, @event_type and @sequence are columns, or NULL.
--   @stored_payload is NULL if an SQL expression computes the payload, and @expressions_hash identifies all expressions.
--   @kind_columns and @latest_first serve the preview.
--   @is_listed, @is_pending, @is_sent, @has_failed_values, @passes_filters and @is_ignored are conditions.
--   @is_rarely_pending is @is_pending with @rarely. @may_be_unsent includes all rows but the sent ones, as ranges of an index.
--   @set_sent, @set_failed and @set_retrying are assignments.
--   @sort_columns, @cursor_values, @is_after_expanded, @is_page_row and the two that begin with `page` belong to a pass.
--   @index_columns, @deciding_columns and @index_condition describe the index of the pending rows.
--   Those that begin with `position` describe the column by which continuous verification reads the sent rows.

-- The table's alias. A table with SQL expressions has its own name as the alias, by which their subqueries refer to the row.

-- @define source
source_row

-- A configured SQL expression. Operators see NULL for a row that the relay skips, because the expression may fail on it.

-- @define computed(number)
-- ? !unevaluated: @verbatim({number})
-- ? unevaluated: NULL
-- @define unless_skipped(value)
CASE WHEN @skipped(1) IS NULL THEN {value} END
-- @define needs_cast(value)
FALSE

-- @define source_table
"configured_source_table" AS @source
-- ? key_index: @force_index("key_index")

-- The table in a search for pending rows.

-- @define searched_table
-- ? !paged: @source_table
-- ? paged: "configured_source_table" AS @source
-- ? paged pending_index: @force_index("pending_index")

-- The select list of both reads, which outbox/source/row.rs decodes: the event's fields, the row's checksum, what consign's own
-- tables record about the row, its place in the order, its times, and its payload or the size of that.

-- @define source_columns
    @text_columns
    @source_id AS event_id,
-- ? sql_checksum: @integer(@source_checksum) AS checksum,
-- ? !sql_checksum: NULL AS checksum,
-- ? skipping: @integer(@skipped(skipped.tries)) AS tries,
-- ? !skipping: NULL AS tries,
-- ? copies: @integer(@copy_failed) AS copy_failed,
-- ? ordered: @order_key AS order_key,
-- ? sequence: @sequence_text AS sequence_text,
-- ? created_at: @epoch_micros(@created_at) AS created_at_micros,
-- ? created_at: @micros_between(@created_at, @now) AS age_micros,
-- ? available_at: @micros_between(@available_at, @now) AS overdue_micros,
    @payload_columns

-- The id as the relay reads it. A number is read as text, so that it cannot be misread after its column's type has changed.

-- @define source_id
-- ? id_bytes: @id_value
-- ? !id_bytes: @text(@id_value)

-- A column as text. The relay rejects a value that reaches this length.

-- @define source_text(value)
@left(@text({value}), 65536)

-- Whether a payload is read together with its row. A read of `listed` rows takes any payload that may be published,
-- unless it is `size_only`. An `unmeasured` read takes a payload below :cut bytes.
-- A `computed` payload is always read, because measuring it would evaluate it twice, possibly with different results.

-- @define is_read
-- ? unmeasured: @payload_size(@payload) < :cut
-- ? !unmeasured listed !size_only: @payload_size(@payload) <= :bytes_max
-- ? !unmeasured listed size_only: FALSE
-- ? !unmeasured !listed: @is_light(@payload)
-- @define payload_columns
-- ? unmeasured json: SUBSTR(@exact_bytes(@payload), 1, :cut) AS payload, NULL AS payload_bytes
-- ? unmeasured !json: @payload_or_size
-- ? !unmeasured !computed: @payload_or_size
-- ? computed: @left(@bytes(@payload), :cut) AS payload, NULL AS payload_bytes
-- @define payload_or_size
CASE WHEN @is_read THEN @bytes(@payload) END AS payload,
    CASE WHEN @is_read THEN NULL ELSE @payload_size(@payload) END AS payload_bytes
-- @define is_light(payload)
@is_small({payload})

-- A late write must not mark or delete another event than the one that was published, so it compares this checksum. Any key but
-- a UUID can come again after a failover or a TRUNCATE, and a row with a sent marker can be rewritten in place. Each driver
-- defines @row_key, the id as text, and @content_checksum.

-- @define source_checksum
-- ? marked: @content_checksum
-- ? !marked id_uuid: 0
-- ? !marked id_bytes: 0
-- ? !marked !id_uuid !id_bytes: CASE WHEN @id_characters LIKE '________-____-____-____-____________' THEN 0 ELSE @content_checksum END
-- @define id_characters
@row_key

-- A value of the row's entry in consign_passed_by, which lists the skipped rows, and whether the row's copy in the retry table has
-- failed. Both are NULL without an entry.

-- @define skipped(value)
(SELECT {value} FROM consign_passed_by AS skipped WHERE skipped.outbox = @source_name AND skipped.row_key = @row_key)
-- @define is_skipped
COALESCE(@skipped(skipped.retry_at > @utc_now), FALSE)
-- @define copy_failed
@copied(link.failed)

-- A value of the row's entry in consign_copy. Usually there is no entry at all, which the server checks once per statement.

-- @define copied(value)
CASE WHEN EXISTS (SELECT 1 FROM consign_copy AS any_link WHERE any_link.outbox = @source_name)
    THEN (SELECT {value} FROM consign_copy AS link WHERE link.outbox = @source_name AND link.row_key = @row_key) END

-- The rows that the leader has yet to publish. A row with a copy is published from the retry table, until that copy has failed.
-- If the table is `resettable`, the leader has then marked the row as failed, so only the application can have made it pending.
-- In any other table the row stays pending, and the leader clears the entry's checksum once the row has changed.
-- A search that expects `few` rows selects the same ones, in a form that the key on the id cannot serve.

-- @define is_unsent
-- ? !few: @is_pending AND @usable_id(@id_value)
-- ? few: @is_rarely_pending AND (@usable_id(@id_value)) IS TRUE
-- ? copies: AND @is_uncopied
-- @define is_uncopied
-- ? resettable: COALESCE(@copy_failed, 1) = 1
-- ? !resettable: COALESCE(@copied(CASE WHEN link.checksum = 0 THEN link.failed ELSE 0 END), 1) = 1

-- The rows for which the later rows of their aggregate wait: those above, and those whose copy has not failed.

-- @define is_unfinished
@is_pending AND @usable_id(@id_value)
-- ? copies !resettable: AND (@is_uncopied OR @copy_failed = 0)

-- @define is_scheduled_now
-- ? available_at: COALESCE(@available_at <= @now, TRUE)
-- ? !available_at: TRUE
-- @define is_due_or_young
COALESCE(@scheduled_at <= @now, TRUE)
-- @define is_failed
(@has_failed_values AND NOT COALESCE(@is_sent, FALSE))

-- The rows of one state, for operators. A row with a copy belongs to the retry table.

-- @define has_state
-- ? !sent !failed !other: @is_unsent
-- ? sent: @is_sent
-- ? failed: @is_failed
-- ? other: NOT COALESCE(@is_pending OR @is_sent OR @has_failed_values, FALSE)
-- ? ranges: AND @may_be_unsent
-- ? failed: AND NOT COALESCE(@is_ignored, FALSE)
-- ? other: AND NOT COALESCE(@is_ignored, FALSE)
-- ? failed copies: AND @copy_failed IS NULL
-- ? other copies: AND @copy_failed IS NULL

-- The order of a pass, for a sample of the pending rows. No index has the first term, which is true for all of them, so `few`
-- rows are found by their own index and then sorted.

-- @define sample_order
-- ? few: COALESCE(@is_pending, FALSE),
@sort_columns

-- The next rows of a pass; see source_read.sql.

-- @define is_next
-- ? excluding: @is_not_held AND
-- ? excluding_types: NOT COALESCE(@exact_bytes(@event_type) IN (:types), FALSE) AND
-- ? excluding_aggregates !copies: NOT COALESCE(@order_key IN (:aggregates), FALSE) AND
-- ? excluding_aggregates copies: (NOT COALESCE(@order_key IN (:aggregates), FALSE) OR @copy_failed = 1) AND
@is_unsent AND @is_scheduled_now
-- ? onward: AND @is_after
-- ? horizon: AND @sequence <= :horizon
-- ? skipping: AND NOT @is_skipped
-- @define is_not_held
NOT COALESCE(@id_value IN (:held), FALSE)
-- @define is_after
(@sort_columns) > (@cursor_values)

-- The sent rows, in a search by @position. Unless an index has the marker before that column, COALESCE keeps the planner from
-- finding all sent rows by their marker and sorting them.

-- @define is_sent_at_position
-- ? marker_first: @is_sent
-- ? !marker_first: COALESCE(@is_sent, FALSE)

-- The rows after one position, up to and including another. An index on @position alone can serve this form.

-- @define is_in_position_range
@usable_id(@id_value) AND @position <= :last_position AND (@position < :last_position OR @id_value <= :last_id)
-- ? after: AND @position >= :position AND (@position > :position OR @id_value > :id)

-- A row's aggregate as bytes, which no collation confuses with another. NULL without an aggregate id.

-- @define order_key
SUBSTR(CONCAT(COALESCE(@exact_bytes(@aggregate_type), ''), '/', @exact_bytes(@aggregate_id)), 1, 1024)
-- @define exact_bytes(value)
CAST({value} AS BINARY)

-- The fence. It may take a share lock on the lease, so it belongs only in statements that commit by themselves.

-- @define is_leader
EXISTS (SELECT 1 FROM consign_partition AS lease
    WHERE lease.outbox = :leased AND lease.partition_count = 0 AND lease.partition_number = 0
        AND lease.token = :token AND lease.lease_until > @now)

-- The rows that a source table keeps, with the columns of an ordinary outbox, for the statements of operators. A flag with the
-- name of a status narrows the rows, so that the database can use an index. A search of an `indexed` column covers all statuses.

-- @define kept_rows
(SELECT @id_value AS event_id,
    CASE WHEN @is_sent THEN 'SENT' WHEN @is_pending THEN 'NEW' WHEN @has_failed_values THEN 'failed' ELSE 'neither pending nor sent' END
        AS status,
    @timestamp(NULL) AS locked_until,
    @kept_columns
FROM "configured_source_table" AS @source
WHERE @copy_failed IS NULL
-- ? NEW !indexed: AND @is_pending
-- ? SENT: AND @is_sent
-- ? SENDING: AND FALSE
-- ? DEAD: AND FALSE
-- ? DISCARDED: AND FALSE
)

-- The time that lies as many microseconds back as the value between these two says. The value may span lines.

-- @define ago_begin
@now -
-- @define ago_end
* INTERVAL '1 microsecond'

-- The timestamp in a column. The size of a Unix time shows its unit, for all dates from 1974 on.

-- @define stored_time(value)
{value}
-- @define unix_seconds(value)
CASE WHEN {value} < 0 THEN 0 WHEN {value} < 100000000000 THEN {value} WHEN {value} < 100000000000000 THEN {value} / 1000.0
    WHEN {value} < 100000000000000000 THEN {value} / 1000000.0 ELSE {value} / 1000000000.0 END

-- Values. Each driver also defines @unix_time, @json_object and @json_field.

-- @define true
TRUE
-- @define false
FALSE
-- @define now_in_whole_seconds
@now
-- @define hex(bytes)
LOWER(HEX({bytes}))
-- @define utf8(bytes)
@text({bytes})
-- @define uuid_text(hex)
@concat(@concat(SUBSTR({hex}, 1, 8), '-'), @concat(@concat(SUBSTR({hex}, 9, 4), '-'), @uuid_end({hex})))
-- @define uuid_end(hex)
@concat(@concat(SUBSTR({hex}, 13, 4), '-'), @concat(@concat(SUBSTR({hex}, 17, 4), '-'), SUBSTR({hex}, 21)))
-- @define ordered_join
JOIN
-- @define skip_undeletable
FOR UPDATE SKIP LOCKED
-- @define explain
EXPLAIN

-- The columns and the condition of an index of the pending rows.

-- @define pending_index_definition
(@index_columns) WHERE @index_condition
