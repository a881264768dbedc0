-- Purpose: upgrades a dead letter table of an older data format: adds missing columns and widens those for the message.
-- Locks: a metadata lock on the table. Writers are blocked while the rows are copied.
ALTER TABLE `consign_dead_delivery` ALGORITHM = DEFAULT
-- ? !id: , ADD COLUMN `id` BIGINT NOT NULL AUTO_INCREMENT FIRST, ADD UNIQUE KEY `idx_id` (`id`)
-- ? !attempts: , ADD COLUMN `attempts` INT NULL
-- ? !longblob: , MODIFY COLUMN `payload` LONGBLOB NOT NULL, MODIFY COLUMN `headers` MEDIUMTEXT NULL
;
