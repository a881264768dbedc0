-- Purpose: is a message among the newest of a queue, how often was it delivered, and how many were looked at? For who follows it.
-- Locks: none in WAL mode. Index: consign_queue_message_queue, read in row id order.
-- Why: no index leads to a message's id, since every publish would pay for it.
SELECT COUNT(*),
    COALESCE(SUM(message_id = ?2), 0),
    COALESCE(MAX(CASE WHEN message_id = ?2 THEN delivery_count END), 0)
FROM (
    SELECT message_id, delivery_count
    FROM consign_queue_message
    WHERE queue = ?1
    ORDER BY id DESC
    LIMIT ?3
)
