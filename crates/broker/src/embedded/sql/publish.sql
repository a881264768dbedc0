-- Purpose: insert a message into every queue bound to its route key. Locks: the file's write lock.
-- Guard: DISTINCT prevents duplicates when two topics of one queue match. It is in a subquery to keep the
--   body out of the temporary index. No returned row means that no queue is bound.
-- Prefixes are compared with substr, because LIKE ignores case and treats % and _ as wildcards.
INSERT INTO consign_queue_message (queue, message_id, type, headers, available_at, body)
SELECT queue, ?2, ?3, ?4, CAST(unixepoch('subsec') * 1000 AS INTEGER), ?5
FROM (
    SELECT DISTINCT queue
    FROM consign_queue_binding
    WHERE topic = ?1
       OR (substr(topic, -1) = '*' AND substr(?1, 1, length(topic) - 1) = substr(topic, 1, length(topic) - 1))
)
RETURNING id
