-- Purpose: release a message that no handler has seen, and undo the increment of its delivery count.
-- Locks: the file's write lock. Guard: the lease token.
UPDATE consign_queue_message
SET delivery_count = delivery_count - 1,
    lease_token = NULL,
    locked_until = NULL
WHERE id = ?1
  AND lease_token = ?2
