-- Purpose: lease up to ?4 due messages, oldest first, until their bodies reach ?5 bytes.
-- Locks: the file's write lock. Index: consign_queue_message_queue, read in row id order.
-- Guard: skips messages with an active lease. An expired lease is taken over, which raises the delivery
--   count.
UPDATE consign_queue_message
SET lease_token = ?2,
    locked_until = CAST(unixepoch('subsec') * 1000 AS INTEGER) + ?3,
    delivery_count = delivery_count + 1
WHERE id IN (
    SELECT id
    FROM (
        SELECT id, SUM(bytes) OVER (ORDER BY id ROWS UNBOUNDED PRECEDING) - bytes AS bytes_before
        FROM (
            SELECT id, length(body) AS bytes
            FROM consign_queue_message
            WHERE queue = ?1
              AND available_at <= CAST(unixepoch('subsec') * 1000 AS INTEGER)
              AND (locked_until IS NULL OR locked_until <= CAST(unixepoch('subsec') * 1000 AS INTEGER))
            ORDER BY id
            LIMIT ?4
        )
    )
    WHERE bytes_before < ?5
)
RETURNING id, message_id, type, headers, delivery_count, body
