-- Purpose: the outbox table, with every optional column.
-- Why: the binary NO PAD collation (named differently in MySQL and MariaDB) keeps Order:42, order:42 and 'order:42 ' distinct.
--   Timestamps have microseconds, so that short delays are not rounded. `sequence` orders the events of an aggregate, and is
--   assigned at INSERT, not at COMMIT.
--   Only ordered mode has `idx_aggregate`, because maintaining it more than doubles the cost of a claim
--   (docs/operations/performance.md). The nullable type comes last, since an ordered index read needs plain equality on the
--   preceding columns. Only exclusive mode has `idx_order`.
--   A primary key on `sequence` would drain faster, but the server would then scan for a list of ids, and wait for producers.
--   The last four columns are internal and never mapped. They are invisible, so that SELECT * and an INSERT without a column
--   list keep working. See settle_retry.sql for `consign_delay`. The other three are optimisations, omitted on servers without
--   invisible columns. Two record a successful attempt (settle_sent.sql). `consign_room` is padding that a relay's first update
--   frees: InnoDB fills pages to 15/16, so growing rows would split every page, which doubled the table's size and took a
--   quarter of the UPDATE's time.
--   The retry table of a source table is `wide`, like the columns of Debezium.
CREATE TABLE `outbox_event` (
    `event_id` VARCHAR(64) NOT NULL, -- ? !wide
-- ? wide: `event_id` VARCHAR(255) NOT NULL,
    `sequence` BIGINT NOT NULL AUTO_INCREMENT,
    `aggregate_type` VARCHAR(64) NULL, -- ? !wide
-- ? wide: `aggregate_type` VARCHAR(255) NULL,
    `aggregate_id` VARCHAR(128) NULL, -- ? !wide
-- ? wide: `aggregate_id` VARCHAR(255) NULL,
    `aggregate_version` BIGINT NULL,
    `event_type` VARCHAR(64) NOT NULL, -- ? !wide
-- ? wide: `event_type` VARCHAR(255) NOT NULL,
    `business_key` VARCHAR(128) NULL,
    `payload` JSON NULL, -- ? !longblob !text_payload
-- ? !longblob text_payload: `payload` LONGTEXT NULL,
-- ? longblob: `payload` LONGBLOB NULL,
    `headers` JSON NULL,
    `destination` VARCHAR(64) NULL,
    `route_key` VARCHAR(255) NULL,
    `status` VARCHAR(16) NOT NULL DEFAULT 'NEW', -- ? !long_words
-- ? long_words: `status` VARCHAR(64) NOT NULL DEFAULT 'NEW',
    `attempts` INT NOT NULL DEFAULT 0,
    `available_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    `lease_token` VARCHAR(64) NULL,
    `locked_until` DATETIME(6) NULL,
    `last_outcome` VARCHAR(16) NULL,
    `last_error` VARCHAR(1024) NULL,
    `created_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    `sent_at` DATETIME(6) NULL,
    consign_delay BIGINT NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */,
    consign_sent_by VARCHAR(128) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */, -- ? !all_visible
    consign_claimed_at DATETIME(6) NULL /*M! INVISIBLE */ /*!80023 INVISIBLE */, -- ? !all_visible
    consign_room VARBINARY(48) NULL DEFAULT '................................................' -- ? !all_visible
        /*M! INVISIBLE */ /*!80023 INVISIBLE */, -- ? !all_visible
    PRIMARY KEY (`event_id`),
    UNIQUE KEY `idx_sequence` (`sequence`),
    KEY `idx_pending` (`status`, `available_at`, `event_id`)
-- ? order_index: , KEY `idx_order` @order_index_definition
-- ? ordered: , KEY `idx_aggregate` (`aggregate_id`, `status`, `sequence`, `aggregate_type`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
