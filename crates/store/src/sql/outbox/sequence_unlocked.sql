-- Purpose: counts the listed events that no other transaction has locked, where sequence_read.sql cannot see locks.
-- Needs: order_index
-- Locks: the rows, for this statement only and without waiting.
-- Index: the key on the id or on `sequence`.
-- Guards: SKIP LOCKED, as in leader_lock.sql.
SELECT COUNT(*) AS unlocked
FROM (
    SELECT 1 AS found
    FROM "outbox_event" @use_id_key
    WHERE @is_leaders_row
        AND @recheck("status" = 'NEW')
    @skip_locked
) AS listed;
