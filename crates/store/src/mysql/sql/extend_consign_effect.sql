-- Purpose: keys an effect table by event id and outbox, and adds the digest of the request. It runs for both tables.
-- Locks: the table's metadata, briefly. The server rebuilds the table while relays keep reading and writing it.
ALTER TABLE `consign_effect_result` ALGORITHM = DEFAULT
-- ? !digest: , LOCK = NONE, ADD COLUMN `digest` VARCHAR(64) NULL, DROP PRIMARY KEY, ADD PRIMARY KEY (`event_id`, `outbox`)
;
