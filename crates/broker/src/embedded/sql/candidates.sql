-- Purpose: list up to ?4 due messages after the id ?3, oldest first, from which a claim chooses.
-- Locks: none in WAL mode. Index: consign_queue_message_queue, read in row id order.
-- Guard: leaves out the messages that the holder ?2 leases. Those that others lease are listed as leased.
SELECT id, is_leased, bytes, headers
FROM (
    SELECT id, lease_token, headers, length(body) AS bytes,
        COALESCE(locked_until > CAST(unixepoch('subsec') * 1000 AS INTEGER), FALSE) AS is_leased
    FROM consign_queue_message
    WHERE queue = ?1
      AND id > ?3
      AND available_at <= CAST(unixepoch('subsec') * 1000 AS INTEGER)
)
WHERE NOT (is_leased AND substr(lease_token, 1, length(?2)) IS ?2)
ORDER BY id
LIMIT ?4
