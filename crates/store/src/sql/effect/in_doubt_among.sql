-- Purpose: returns those of the listed events whose HTTP call is in doubt.
-- Locks: none.
-- Index: primary key.
SELECT event_id
FROM consign_effect_doubt
WHERE event_id IN (:ids) AND outbox = :outbox AND doubtful_since IS NOT NULL;
