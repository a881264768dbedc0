-- Purpose: reads the listed events that are still due for the leader (exclusive mode), each with its checksum.
-- Needs: order_index
-- Locks: rows by id ascending, without waiting.
-- Index: the key on the id.
-- Guards: SKIP LOCKED, since the previous leader may be settling a locked row; see owner_select.sql.
SELECT @integer(@checksum) AS checksum,
    @claim_columns
FROM "outbox_event" AS due @use_id_key
WHERE due."event_id" IN (:ids)
    AND @recheck(@is_due)
@skip_locked;
