-- Purpose: returns the tokens of live claims, so that the leader can detect relays that ignore its lease.
-- Needs: consign_partition
-- Locks: none.
-- Index: the SENDING range of the pending index.
SELECT DISTINCT @text(@token) AS token
FROM "outbox_event"
WHERE "status" = 'SENDING' AND "locked_until" > @now;
