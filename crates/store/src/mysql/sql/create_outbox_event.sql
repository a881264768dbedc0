-- Purpose: the outbox with every optional column.
-- Why: keys compare byte by byte and without padding, so that Order:42, order:42 and 'order:42 ' stay three keys;
--   the collation of that kind is called differently by MySQL and MariaDB. Microseconds in every date: without them
--   a short delay would be rounded to now or to the next second.
--   `sequence` is the order within an aggregate; it is assigned at INSERT, not at COMMIT. `idx_aggregate` is for ordered
--   claims alone: every change of status moves a row in it, at a place of its own, which more than doubles what a claim of any
--   kind costs (docs/operations/performance.md). It has the type last: the servers read an index in order only when what comes before is compared by a plain equality, and the type may be NULL.
--   The four last columns are consign's own and never mapped. They are invisible, so that an INSERT without a
--   column list and a copy by SELECT * see the table that they were written for. `consign_delay` is explained in
--   settle_retry.sql. The other three only save work, so a server without invisible columns does not get them. Two of them
--   record a success (settle_sent.sql).
--   `consign_room` keeps room for what relays add to a row, and their first write empties it. InnoDB fills a page to 15/16, so
--   short rows that grow split every page: that doubled the table, and cost a quarter of the UPDATE.
CREATE TABLE `outbox_event` (
    `event_id` VARCHAR(64) NOT NULL,
    `sequence` BIGINT NOT NULL AUTO_INCREMENT,
    `aggregate_type` VARCHAR(64) NULL,
    `aggregate_id` VARCHAR(128) NULL,
    `aggregate_version` BIGINT NULL,
    `event_type` VARCHAR(64) NOT NULL,
    `business_key` VARCHAR(128) NULL,
    `payload` JSON NULL, -- ? !longblob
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
-- ? ordered: , KEY `idx_aggregate` (`aggregate_id`, `status`, `sequence`, `aggregate_type`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
