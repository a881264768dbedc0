-- Purpose: reads a page of the NEW events that are not due, and tells which of them a retry or a resume makes due.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page. See claim_select.sql about the hint.
-- Why: the filter is a result column, so that LIMIT bounds the rows that are read. With `waking`, the statement finds the rows
--   that a pause has postponed, by two hours at most. With `followers`, it also finds the rows that ordered claims have
--   postponed behind another row, which have no error. With `other_pauses`, it finds the rows of every pause that is not
--   listed.
SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id,
    @printed(listed."available_at") AS due_at,
-- ? sequence: @integer("sequence") AS place,
-- ? !sequence: @epoch_micros("created_at") AS place,
    @is_wakeable(listed) AS is_marked,
    COALESCE(
-- ? !waking: @can_retry AND @matches
-- ? waking: @is_postponed AND (FALSE
-- ? waking last_error: OR CASE WHEN
-- @row WHEN
-- ? waking last_error: @textual("last_error") = :errors THEN :wakes = 1
-- @end
-- ? waking last_error other_pauses: ELSE @contains(COALESCE(@textual("last_error"), ''), :pause)
-- ? waking last_error: END
-- ? followers last_error: OR COALESCE(@textual("last_error"), '') = ''
-- ? followers !last_error: OR TRUE
-- ? waking: )
    , FALSE) AS chosen
FROM "outbox_event" AS listed
WHERE @in_range
    AND listed."available_at" > @now
-- ? waking: AND listed."available_at" <= @after(@now, 7200000000)
-- ? behind: AND @seek(>, :due_at, :id)
ORDER BY listed."available_at", listed."event_id"
LIMIT :limit;
