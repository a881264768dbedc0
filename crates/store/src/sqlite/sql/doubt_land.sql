-- Purpose: nothing more leaves of a copy; with `cleared` it was the only one, and certainly had no effect.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
-- Guards: the token: no other copy has left since.
UPDATE "consign_effect_doubt"
SET "quiet_since" = MIN("quiet_since", strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- ? cleared: , "doubtful_since" = NULL
WHERE "event_id" = ? AND "outbox" = ?
    AND "token" = ?;
