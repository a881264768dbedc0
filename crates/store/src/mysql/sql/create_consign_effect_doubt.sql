-- Purpose: effects of which a copy may have left, from before its first byte until the settle that records the result.
-- Why: a row without `doubtful_since` is no doubt: its copy was refused, or people gave the effect a new key. The columns from
--   `outcome` on hold an answer that came too late for its settle. Dates are in UTC, where no hour comes twice.
--   `digest` identifies the content of the request; a row without one was written before the column existed.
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
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
