-- Purpose: lease the messages whose ids are in the JSON array ?1. Taking over an expired lease raises the
--   delivery count.
-- Locks: the file's write lock, under which the caller has chosen the ids. Index: the row id.
UPDATE consign_queue_message
SET lease_token = ?2,
    locked_until = CAST(unixepoch('subsec') * 1000 AS INTEGER) + ?3,
    delivery_count = delivery_count + 1
WHERE id IN (SELECT value FROM json_each(?1))
RETURNING id, message_id, type, headers, delivery_count, body
