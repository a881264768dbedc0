-- Purpose: reads a page of the NEW events that are not due. For one that was postponed behind an earlier event, it also returns
--   the first event of its chain, unless that still has a reason of its own to wait, or a dead letter blocks the event. With
--   `lanes`, only that first event is returned.
-- Locks: none.
-- Index: `idx_pending`, from the end of the previous page. Then `idx_aggregate` and the key on event_id for each postponed event.
-- Why: the filter is a result column, so that LIMIT bounds the rows that are read.
SELECT page.event_id AS event_id,
    @cursor(page.due_at) AS due_at,
    (SELECT head."event_id" FROM "outbox_event" AS head
        WHERE head."event_id" = page.head AND @recheck((head."available_at" <= @now OR @is_wakeable(head)))) AS free_head
FROM (
    SELECT @index_hint(listed, "idx_pending") listed."event_id" AS event_id,
        listed."available_at" AS due_at,
-- ? !lanes: CASE WHEN NOT @is_wakeable(listed) THEN NULL
-- ? !lanes:     WHEN NOT (@is_behind_dead(listed)) THEN COALESCE((@chain_of(listed, 1)), listed."event_id") END AS head
-- ? lanes: CASE WHEN NOT @is_wakeable(listed) THEN NULL
-- ? lanes:     WHEN COALESCE((@chain_of(listed, 1)), listed."event_id") <> listed."event_id" THEN NULL
-- ? lanes:     WHEN NOT @has_sending_row(listed) AND NOT (@is_behind_dead(listed)) THEN listed."event_id" END AS head
    FROM "outbox_event" AS listed
    WHERE "status" = 'NEW'
        AND "available_at" > @now
-- ? behind: AND @seek(>, @timestamp(:due_at), :id)
    ORDER BY listed."available_at", listed."event_id"
    LIMIT :limit
) AS page
ORDER BY page.due_at, page.event_id;
