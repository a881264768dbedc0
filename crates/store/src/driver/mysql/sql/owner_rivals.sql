-- Purpose: returns the tokens of live claims, so that the leader can detect relays that ignore its lease.
-- Locks: none.
-- Index: the SENDING range of `idx_pending`.
SELECT DISTINCT CAST(`lease_token` AS CHAR) AS token
FROM `outbox_event`
WHERE `status` = 'SENDING' AND `locked_until` > NOW(6);
