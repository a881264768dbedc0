-- Purpose: list the topics that are bound to any queue. Locks: none.
SELECT DISTINCT topic FROM consign_queue_binding
