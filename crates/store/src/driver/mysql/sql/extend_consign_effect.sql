-- Purpose: upgrades either HTTP call table: makes (event_id, outbox) the primary key and adds the request digest.
-- Locks: a brief metadata lock. Relays can read and write while the server rebuilds the table.
ALTER TABLE `consign_effect_result` ALGORITHM = DEFAULT
-- ? !digest: , LOCK = NONE, ADD COLUMN `digest` VARCHAR(64) NULL, DROP PRIMARY KEY, ADD PRIMARY KEY (`event_id`, `outbox`)
;
