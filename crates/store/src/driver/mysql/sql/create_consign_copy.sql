-- Purpose: the rows of source tables that have a copy in a retry table, and what each row shows of its copy.
-- Why: `event_id` is the id as the retry table stores it. `failed` and `attempts` were last written to the source row.
--   `row_key` is binary, so that it can be compared with an id of any collation.
CREATE TABLE IF NOT EXISTS `consign_copy` (
    `outbox` VARCHAR(160) NOT NULL,
    `row_key` VARBINARY(1020) NOT NULL,
    `event_id` VARCHAR(255) NOT NULL,
    `checksum` BIGINT NOT NULL,
    `failed` INT NOT NULL,
    `attempts` BIGINT NOT NULL,
    PRIMARY KEY (`outbox`, `row_key`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
