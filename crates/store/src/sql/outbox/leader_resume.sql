-- Purpose: like leader_select.sql, but resumes where the leader's last read ended. See claim_resume.sql.
-- Needs: consign_partition
-- Locks: none.
-- Index: only the pending index.
SELECT @index_hint(due, "idx_pending") @lane_columns due."event_id" AS event_id
FROM "outbox_event" AS due
WHERE @is_due_from_bookmark
ORDER BY due."status", due."available_at", due."event_id"
LIMIT :limit;
