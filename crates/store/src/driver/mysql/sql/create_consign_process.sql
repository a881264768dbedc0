-- Purpose: expiring entries that processes share: their heartbeats and health, and the lease for running reconciliation.
-- Why: timestamps are UTC, because processes may use different session time zones.
CREATE TABLE IF NOT EXISTS `consign_process` (
    `subject` VARCHAR(128) NOT NULL,
    `holder` VARCHAR(64) NOT NULL,
    `held_until` DATETIME(6) NOT NULL,
    `facts` MEDIUMTEXT NOT NULL,
    PRIMARY KEY (`subject`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
