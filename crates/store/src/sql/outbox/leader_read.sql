-- Purpose: reads the due events that the leader does not hold yet, each with its checksum (exclusive mode). If a row needs a
--   claim or may be locked, the leader discards the result and uses leader_select.sql and leader_lock.sql.
-- Needs: consign_partition
-- Locks: at most the rows read, for this statement only and without waiting.
-- Index: the pending index, as in claim_select.sql. With `resumes`, as in claim_resume.sql.
-- Guards: a locked row is skipped or flagged, as in leader_lock.sql. COALESCE, because the list may contain NULL.
SELECT @index_hint(due, "idx_pending") @integer(@checksum) AS checksum,
    @may_be_locked AS may_be_locked,
    @claim_columns
FROM "outbox_event" AS due
WHERE NOT COALESCE(due."event_id" IN (:excluded), FALSE)
-- ? !resumes: AND @is_due
-- ? resumes: AND @is_due_from_bookmark
ORDER BY
-- ? resumes: due."status",
    due."available_at", due."event_id"
LIMIT :limit
@unless_flagged_skip_locked;
