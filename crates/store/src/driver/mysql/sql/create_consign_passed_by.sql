-- Purpose: the rows of source tables that cannot be read, moved, marked or deleted, and when each is tried again.
-- Why: `row_key` is binary, so that it can be compared with an id of any collation.
CREATE TABLE IF NOT EXISTS `consign_passed_by` (
    `outbox` VARCHAR(160) NOT NULL,
    `row_key` VARBINARY(1020) NOT NULL,
    `event_id` VARCHAR(255) NOT NULL,
    `reason` VARCHAR(1024) NOT NULL,
    `tries` BIGINT NOT NULL,
    `retry_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`outbox`, `row_key`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
