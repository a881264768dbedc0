-- Purpose: records an operator's resolution of a dead letter.
-- Locks: the row, which is already locked.
-- Index: `idx_id`.
-- Guards: `resolved_at`, so that an earlier resolution is not overwritten.
UPDATE `consign_dead_delivery`
SET `resolved_at` = NOW(6),
    `resolution` = ?
WHERE `id` = ?
    AND `resolved_at` IS NULL;
