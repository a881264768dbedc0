-- Purpose: delete an acknowledged message. Locks: the file's write lock.
-- Guard: the lease token. If no row matches, the lease was lost.
DELETE FROM consign_queue_message
WHERE id = ?1
  AND lease_token = ?2
