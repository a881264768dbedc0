-- Purpose: deletes the results of the listed events' HTTP calls.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
@delete_listed("consign_effect_result")
WHERE "event_id" IN (:ids) AND "outbox" = :outbox;
