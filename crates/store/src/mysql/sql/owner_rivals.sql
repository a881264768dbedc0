-- Purpose: the tokens of claims that last: an owner looks for relays that know nothing of its lease.
-- Locks: none.
-- Index: `idx_pending`, its SENDING part.
SELECT DISTINCT CAST(`lease_token` AS CHAR) AS token
FROM `outbox_event`
WHERE `status` = 'SENDING' AND `locked_until` > NOW(6);
