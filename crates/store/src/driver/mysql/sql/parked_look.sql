-- Purpose: polls for parked messages that are due, and for out-of-order (GAP) messages whose version is now next.
-- Locks: none, so that idle consumers block nothing.
-- Index: `idx_due`, in order; `idx_gap`, then the primary key of `consign_progress`.
-- Guards: rows with a live lease are skipped. A GAP message whose own version was applied in the meantime is returned too; its
--   transaction then finds it stale.
(
    SELECT `id` AS id,
        FALSE AS next
    FROM `consign_parked_delivery` FORCE INDEX (`idx_due`)
    WHERE `consumer_name` = ?
        AND `due_at` <= NOW(6)
        AND (`locked_until` IS NULL OR `locked_until` <= NOW(6))
    ORDER BY `due_at`
    LIMIT 1
)
UNION ALL
(
    SELECT parked.`id` AS id,
        TRUE AS next
    FROM `consign_parked_delivery` AS parked FORCE INDEX (`idx_gap`)
    STRAIGHT_JOIN `consign_progress` AS progress
        ON progress.`consumer_name` = parked.`consumer_name`
        AND progress.`aggregate` = parked.`aggregate`
    WHERE parked.`consumer_name` = ?
        AND parked.`aggregate` IS NOT NULL
        AND parked.`reason` = 'GAP'
        AND progress.`version` >= parked.`version` - 1
        AND parked.`due_at` > NOW(6)
        AND (parked.`locked_until` IS NULL OR parked.`locked_until` <= NOW(6))
    LIMIT ?
);
