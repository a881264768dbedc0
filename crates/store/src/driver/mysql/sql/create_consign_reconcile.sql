-- Purpose: the result of each run of each `consign reconcile` check.
-- Why: timestamps are UTC, because processes may use different session time zones.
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
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
