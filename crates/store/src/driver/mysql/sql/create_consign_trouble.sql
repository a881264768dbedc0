-- Purpose: systemic failures (those that affect a whole route or consumer), shared so that all processes pause together.
-- Why: timestamps are UTC, because processes may use different session time zones.
CREATE TABLE IF NOT EXISTS `consign_trouble` (
    `owner` VARCHAR(160) NOT NULL,
    `scope` VARCHAR(512) NOT NULL,
    `began_at` DATETIME(6) NOT NULL,
    `paused_until` DATETIME(6) NULL,
    `reason` TEXT NOT NULL,
    `failed_at` DATETIME(6) NOT NULL,
    `succeeded_at` DATETIME(6) NULL,
    PRIMARY KEY (`owner`, `scope`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
