-- Purpose: records that the listed events were discarded. Their calls stay in doubt, but are no longer counted as open.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
-- Why: the token is otherwise that of the latest attempt, so a further attempt makes the call count again.
UPDATE "consign_effect_doubt" @force_index(PRIMARY)
SET "token" = 'discarded'
WHERE "event_id" IN (:ids) AND "outbox" = :outbox;
