-- Purpose: who owns an outbox. Its row has the partition count 0, which ordered relays never have. The names are the
--   server's and the config's spelling of the table: see owner_copy.sql.
-- Locks: none, so that an owner that is paused in a settle holds up no takeover.
-- Index: primary key.
-- Guards: the fence. Claims and settles ask after they have locked their rows, and an owner reads no row that is locked: whoever
--   takes over later has none of them in its hands.
SELECT `outbox` AS outbox, `relay` AS relay, `token` AS token, COALESCE(`lease_until` > NOW(6), 0) AS live
FROM `consign_partition`
WHERE `outbox` IN (?, ?) AND `partition_count` = 0 AND `partition_number` = 0;
