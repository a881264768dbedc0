-- Purpose: the consumers' deduplication records (markers), whose content is compared by fingerprint. To compare by columns
--   instead, add your own before the first consumer runs, for example `user_id` BIGINT and `amount` INT.
-- Index: verification finds the markers of a push handler by their event ids, which are the ids of the pushes.
-- Why: keys use a binary NO PAD collation; see create_outbox_event.sql.
CREATE TABLE `consumed_operation` (
    `consumer_name` VARCHAR(64) NOT NULL,
    `business_key` VARCHAR(128) NOT NULL,
    `event_id` VARCHAR(255) NULL,
    `fingerprint` CHAR(64) NULL,
    `aggregate_version` BIGINT NULL,
    `comparison_version` INT NULL,
    `applied_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    PRIMARY KEY (`consumer_name`, `business_key`)
-- ? push_index: , KEY `idx_push` (`event_id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
