-- Purpose: reads the next unsent rows of a source table, or the `listed` ones.
-- Needs: source_table
-- Locks: none.
-- Index: the index of the pending rows, or in an append-only table the key on the id; from the start or `onward` from the last
--   row that was read, and up to the pass's `horizon`.
-- Guards: `excluding` leaves out the rows that are in flight; its COALESCE keeps that list away from the index. The lists of types
--   and aggregates leave out rows that would have to wait. `skipping` leaves out the skipped rows until they are due.
-- Why: an `unmeasured` read converts a JSON payload to text only once, and returns its first :cut bytes.
--   MySQL fails to sort large payloads (error 1038), so a `paged` read sorts only the keys.
SELECT
    @text_columns
    @source_id AS event_id,
-- ? sql_checksum: @integer(@source_checksum) AS checksum,
-- ? !sql_checksum: NULL AS checksum,
-- ? skipping: @integer(@skipped(passed.tries)) AS tries,
-- ? !skipping: NULL AS tries,
-- ? copies: @integer(@copy_failed) AS copy_failed,
-- ? ordered: @order_key AS order_key,
-- ? sequence: @sequence_text AS sequence_text,
-- ? created_at: @epoch_micros(@created_at) AS created_at_micros,
-- ? created_at: @micros_between(@created_at, @now) AS age_micros,
-- ? available_at: @micros_between(@available_at, @now) AS overdue_micros,
    @payload_columns
-- ? listed: FROM @source_table WHERE @is_listed
-- ? listed !any_state !sent: AND @recheck(@is_unsent)
-- ? listed pending: AND @is_pending
-- ? listed sent: AND @is_sent AND @copy_failed IS NULL
-- ? !listed !paged: FROM @searched_table WHERE @is_next ORDER BY @sort_columns LIMIT :limit
-- ? !listed paged: FROM (SELECT @page_columns FROM @searched_table WHERE @is_next ORDER BY @sort_columns LIMIT :limit) AS page
-- ? !listed paged: @ordered_join @source_table ON @is_page_row AND @is_pending ORDER BY @page_aliases
;
