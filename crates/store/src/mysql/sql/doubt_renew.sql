-- Purpose: people want a new effect: the next copy leaves under a new key, as a first one.
-- Locks: the new row.
INSERT INTO `consign_effect_doubt` (`event_id`, `outbox`, `destination`, `effect_key`) VALUES (?, ?, '', ?);
