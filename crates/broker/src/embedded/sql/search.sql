-- Purpose: search the newest ?3 messages of a queue for a message id, for `consign trace`.
-- Locks: none in WAL mode. Index: consign_queue_message_queue, read in row id order.
-- Why: message_id has no index, because an index would slow down every publish.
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
