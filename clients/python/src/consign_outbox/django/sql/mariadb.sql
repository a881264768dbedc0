-- consign schema version 8 for mariadb
CREATE TABLE IF NOT EXISTS `outbox_event` (
    `event_id` VARCHAR(64) NOT NULL,
    `sequence` BIGINT NOT NULL AUTO_INCREMENT,
    `aggregate_type` VARCHAR(64) NULL,
    `aggregate_id` VARCHAR(128) NULL,
    `aggregate_version` BIGINT NULL,
    `event_type` VARCHAR(64) NOT NULL,
    `business_key` VARCHAR(128) NULL,
 `payload` LONGTEXT NULL,
    `headers` JSON NULL,
    `destination` VARCHAR(64) NULL,
    `route_key` VARCHAR(255) NULL,
    `status` VARCHAR(16) NOT NULL DEFAULT 'NEW',
    `attempts` INT NOT NULL DEFAULT 0,
    `available_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    `lease_token` VARCHAR(64) NULL,
    `locked_until` DATETIME(6) NULL,
    `last_outcome` VARCHAR(16) NULL,
    `last_error` VARCHAR(1024) NULL,
    `created_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    `sent_at` DATETIME(6) NULL,
    consign_delay BIGINT NULL INVISIBLE,
    consign_sent_by VARCHAR(128) NULL INVISIBLE,
    consign_claimed_at DATETIME(6) NULL INVISIBLE,
    consign_room VARBINARY(48) NULL DEFAULT '................................................'
        INVISIBLE,
    PRIMARY KEY (`event_id`),
    UNIQUE KEY `idx_sequence` (`sequence`),
    KEY `idx_pending` (`status`, `available_at`, `event_id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consumed_operation` (
    `consumer_name` VARCHAR(64) NOT NULL,
    `business_key` VARCHAR(128) NOT NULL,
    `event_id` VARCHAR(255) NULL,
    `fingerprint` CHAR(64) NULL,
    `aggregate_version` BIGINT NULL,
    `comparison_version` INT NULL,
    `applied_at` DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
    PRIMARY KEY (`consumer_name`, `business_key`)
 , KEY `idx_push` (`event_id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_attempt` (
    `attempt_id` BIGINT NOT NULL AUTO_INCREMENT,
    `event_id` VARCHAR(255) NOT NULL,
    `lease_token` VARCHAR(64) NOT NULL,
    `relay` VARCHAR(128) NOT NULL,
    `started_at` DATETIME(6) NULL,
    `recorded_at` DATETIME(6) NOT NULL,
    `outcome` VARCHAR(16) NOT NULL,
    `detail` VARCHAR(1024) NULL,
    PRIMARY KEY (`attempt_id`),
    KEY `idx_event` (`event_id`),
    KEY `idx_outcome` (`outcome`, `recorded_at`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_audit` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `at` DATETIME(6) NOT NULL,
    `actor` VARCHAR(128) NOT NULL,
    `action` VARCHAR(64) NOT NULL,
    `subject` VARCHAR(255) NOT NULL,
    `detail` VARCHAR(1024) NULL,
    PRIMARY KEY (`id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_conflict` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `consumer_name` VARCHAR(128) NOT NULL,
    `business_key` VARCHAR(512) NOT NULL,
    `content_digest` CHAR(64) NOT NULL,
    `event_id` VARCHAR(255) NULL,
    `existing_event_id` VARCHAR(255) NULL,
    `comparison` TEXT NOT NULL,
    `existing` TEXT NOT NULL,
    `message_id` VARCHAR(255) NULL,
    `message_type` VARCHAR(255) NULL,
    `source` VARCHAR(255) NOT NULL,
    `headers` MEDIUMTEXT NULL,
    `payload` MEDIUMBLOB NOT NULL,
    `payload_bytes` BIGINT NOT NULL,
    `existing_payload` MEDIUMBLOB NULL,
    `existing_payload_bytes` BIGINT NULL,
    `count` BIGINT NOT NULL,
    `first_seen_at` DATETIME(6) NOT NULL,
    `last_seen_at` DATETIME(6) NOT NULL,
    `resolved_at` DATETIME(6) NULL,
    `resolution` VARCHAR(255) NULL,
    PRIMARY KEY (`consumer_name`, `business_key`, `content_digest`),
    UNIQUE KEY `idx_id` (`id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_dead_delivery` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `consumer_name` VARCHAR(128) NOT NULL,
    `content_digest` CHAR(64) NOT NULL,
    `business_key` VARCHAR(255) NULL,
    `message_id` VARCHAR(255) NULL,
    `message_type` VARCHAR(255) NULL,
    `source` VARCHAR(255) NOT NULL,
    `reason` VARCHAR(1024) NOT NULL,
    `attempts` INT NULL,
    `headers` MEDIUMTEXT NULL,
    `payload` LONGBLOB NOT NULL,
    `payload_bytes` BIGINT NOT NULL,
    `count` BIGINT NOT NULL,
    `first_seen_at` DATETIME(6) NOT NULL,
    `last_seen_at` DATETIME(6) NOT NULL,
    `resolved_at` DATETIME(6) NULL,
    `resolution` VARCHAR(255) NULL,
    PRIMARY KEY (`consumer_name`, `content_digest`),
    UNIQUE KEY `idx_id` (`id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_parked_delivery` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `consumer_name` VARCHAR(128) NOT NULL,
    `content_digest` CHAR(64) NOT NULL,
    `business_key` VARCHAR(512) NULL,
    `message_id` VARCHAR(255) NULL,
    `message_type` VARCHAR(255) NULL,
    `source` VARCHAR(255) NOT NULL,
    `headers` MEDIUMTEXT NULL,
    `payload` LONGBLOB NOT NULL,
    `reason` VARCHAR(16) NOT NULL,
    `detail` VARCHAR(1024) NOT NULL,
    `attempts` INT NOT NULL,
    `aggregate` VARCHAR(255) NULL,
    `version` BIGINT NULL,
    `due_at` DATETIME(6) NOT NULL,
    `lease_token` VARCHAR(64) NULL,
    `locked_until` DATETIME(6) NULL,
    `parked_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`id`),
    UNIQUE KEY `idx_content` (`consumer_name`, `content_digest`),
    KEY `idx_due` (`consumer_name`, `due_at`),
    KEY `idx_gap` (`consumer_name`, `aggregate`, `version`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_partition` (
    `outbox` VARCHAR(160) NOT NULL,
    `partition_count` INT NOT NULL,
    `partition_number` INT NOT NULL,
    `relay` VARCHAR(160) NULL,
    `token` CHAR(32) NULL,
    `lease_until` DATETIME(6) NULL,
    PRIMARY KEY (`outbox`, `partition_count`, `partition_number`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_progress` (
    `consumer_name` VARCHAR(128) NOT NULL,
    `aggregate` VARCHAR(255) NOT NULL,
    `version` BIGINT NULL,
    `state` VARCHAR(64) NULL,
    `updated_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`consumer_name`, `aggregate`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_relay` (
    `outbox` VARCHAR(160) NOT NULL,
    `partition_count` INT NOT NULL,
    `relay` VARCHAR(160) NOT NULL,
    `seen_until` DATETIME(6) NOT NULL,
    PRIMARY KEY (`outbox`, `partition_count`, `relay`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_discrepancy` (
    `check_name` VARCHAR(200) NOT NULL,
    `line` BIGINT NOT NULL,
    `kind` VARCHAR(16) NOT NULL,
    `business_key` VARCHAR(1024) NOT NULL,
    `event_id` VARCHAR(255) NULL,
    `place` VARCHAR(16) NULL,
    `detail` VARCHAR(1024) NOT NULL,
    `first_seen_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`check_name`, `line`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_effect_doubt` (
    `event_id` VARCHAR(255) NOT NULL,
    `outbox` VARCHAR(160) NOT NULL,
    `destination` VARCHAR(64) NOT NULL,
    `effect_key` VARCHAR(36) NULL,
    `token` VARCHAR(32) NULL,
    `doubtful_since` DATETIME(6) NULL,
    `quiet_since` DATETIME(6) NULL,
    `outcome` VARCHAR(16) NULL,
    `learnt_by` VARCHAR(8) NULL,
    `status` SMALLINT NULL,
    `reference` VARCHAR(255) NULL,
    `request_id` VARCHAR(255) NULL,
    `body` MEDIUMBLOB NULL,
    `body_cut` BOOLEAN NOT NULL DEFAULT FALSE,
    `follow_up` VARCHAR(255) NULL,
    `second_reference` VARCHAR(255) NULL,
    `digest` VARCHAR(64) NULL,
    PRIMARY KEY (`event_id`, `outbox`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_effect_result` (
    `event_id` VARCHAR(255) NOT NULL,
    `outbox` VARCHAR(160) NOT NULL,
    `destination` VARCHAR(64) NOT NULL,
    `effect_key` VARCHAR(36) NOT NULL,
    `outcome` VARCHAR(16) NOT NULL,
    `learnt_by` VARCHAR(8) NOT NULL,
    `status` SMALLINT NULL,
    `reference` VARCHAR(255) NULL,
    `request_id` VARCHAR(255) NULL,
    `body` MEDIUMBLOB NULL,
    `body_cut` BOOLEAN NOT NULL DEFAULT FALSE,
    `follow_up` VARCHAR(255) NULL,
    `second_reference` VARCHAR(255) NULL,
    `doubled` BOOLEAN NOT NULL DEFAULT FALSE,
    `first_left_at` DATETIME(6) NULL,
    `answered_at` DATETIME(6) NOT NULL,
    `digest` VARCHAR(64) NULL,
    PRIMARY KEY (`event_id`, `outbox`),
    KEY `idx_outbox` (`outbox`, `doubled`, `answered_at`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_process` (
    `subject` VARCHAR(128) NOT NULL,
    `holder` VARCHAR(64) NOT NULL,
    `held_until` DATETIME(6) NOT NULL,
    `facts` MEDIUMTEXT NOT NULL,
    PRIMARY KEY (`subject`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_reconcile` (
    `check_name` VARCHAR(200) NOT NULL,
    `run` BIGINT NOT NULL,
    `finished_at` DATETIME(6) NOT NULL,
    `left_keys` BIGINT NOT NULL,
    `right_keys` BIGINT NOT NULL,
    `missing` BIGINT NOT NULL,
    `extra` BIGINT NOT NULL,
    `different` BIGINT NOT NULL,
    `unjudged` BIGINT NOT NULL,
    `failure` VARCHAR(1024) NULL,
    PRIMARY KEY (`check_name`, `run`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_trouble` (
    `owner` VARCHAR(160) NOT NULL,
    `scope` VARCHAR(512) NOT NULL,
    `began_at` DATETIME(6) NOT NULL,
    `paused_until` DATETIME(6) NULL,
    `reason` TEXT NOT NULL,
    `failed_at` DATETIME(6) NOT NULL,
    `succeeded_at` DATETIME(6) NULL,
    PRIMARY KEY (`owner`, `scope`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_foreign_delete` (
    `table_name` VARCHAR(160) NOT NULL,
    `deleted_rows` BIGINT NOT NULL,
    `last_seen_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`table_name`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_history` (
    `step_micros` BIGINT NOT NULL,
    `slot` BIGINT NOT NULL,
    `began_micros` BIGINT NOT NULL,
    `published` BIGINT NOT NULL,
    `publish_failed` BIGINT NOT NULL,
    `publish_millis` BIGINT NOT NULL,
    `publish_timed` BIGINT NOT NULL,
    `applied` BIGINT NOT NULL,
    `apply_failed` BIGINT NOT NULL,
    `apply_millis` BIGINT NOT NULL,
    `apply_timed` BIGINT NOT NULL,
    `dead` BIGINT NOT NULL,
    `waiting` BIGINT NULL,
    `queued` BIGINT NULL,
    PRIMARY KEY (`step_micros`, `slot`)
) ENGINE = InnoDB;

CREATE TABLE IF NOT EXISTS `consign_idempotency` (
    `caller` VARBINARY(64) NOT NULL,
    `token` VARBINARY(255) NOT NULL,
    `fingerprint` BINARY(32) NOT NULL,
    `fingerprint_version` SMALLINT NOT NULL DEFAULT 1,
    `status` SMALLINT NULL,
    `headers` VARBINARY(2048) NULL,
    `body` MEDIUMBLOB NULL,
    `spent` BOOLEAN NOT NULL DEFAULT FALSE,
    `created_at` DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (`caller`, `token`),
    KEY `idx_age` (`spent`, `created_at`)
) ENGINE = InnoDB;

CREATE TABLE IF NOT EXISTS `consign_intake` (
    `outbox` VARCHAR(160) NOT NULL,
    `existing_rows` VARCHAR(16) NOT NULL,
    `open_terms` BIGINT NOT NULL,
    `rows_met` BIGINT NOT NULL,
    PRIMARY KEY (`outbox`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_passed_by` (
    `outbox` VARCHAR(160) NOT NULL,
    `row_key` VARBINARY(1020) NOT NULL,
    `event_id` VARCHAR(255) NOT NULL,
    `reason` VARCHAR(1024) NOT NULL,
    `tries` BIGINT NOT NULL,
    `retry_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`outbox`, `row_key`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_pause` (
    `subject` VARCHAR(255) NOT NULL,
    `paused_at` DATETIME(6) NOT NULL,
    `actor` VARCHAR(128) NOT NULL,
    `note` VARCHAR(1024) NULL,
    PRIMARY KEY (`subject`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_receipt` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `outbox` VARCHAR(160) NOT NULL,
    `row_count` INT NOT NULL,
    `sent_rows` MEDIUMBLOB NOT NULL,
    PRIMARY KEY (`id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_transaction` (
    `transaction_key` VARCHAR(255) NOT NULL,
    `state` VARCHAR(16) NOT NULL,
    `topic` VARCHAR(255) NOT NULL,
    `event_id` VARCHAR(255) NULL,
    `event_type` VARCHAR(255) NULL,
    `business_key` VARCHAR(255) NULL,
    `headers` MEDIUMTEXT NULL,
    `payload` LONGBLOB NULL,
    `payload_digest` CHAR(64) NULL,
    `attempts` INT NOT NULL,
    `created_at` DATETIME(6) NOT NULL,
    `due_at` DATETIME(6) NOT NULL,
    `evidence` VARCHAR(16) NULL,
    `confirmed_at` DATETIME(6) NULL,
    PRIMARY KEY (`transaction_key`),
    KEY `idx_open` (`confirmed_at`, `state`, `due_at`, `created_at`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;

CREATE TABLE IF NOT EXISTS `consign_copy` (
    `outbox` VARCHAR(160) NOT NULL,
    `row_key` VARBINARY(1020) NOT NULL,
    `event_id` VARCHAR(255) NOT NULL,
    `checksum` BIGINT NOT NULL,
    `failed` INT NOT NULL,
    `attempts` BIGINT NOT NULL,
    PRIMARY KEY (`outbox`, `row_key`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_nopad_bin;
