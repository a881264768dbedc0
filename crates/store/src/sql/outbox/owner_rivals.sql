-- Purpose: returns the tokens of live claims, which show that a relay is running.
-- Locks: none.
-- Index: the SENDING range of the pending index.
SELECT DISTINCT @text(@token) AS token
FROM "outbox_event"
WHERE "status" = 'SENDING' AND "locked_until" > @now;
