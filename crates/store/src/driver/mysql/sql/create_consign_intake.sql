-- Purpose: one row for each source table that consign has adopted.
-- Why: `open_terms` is 1 while a leader publishes the table. A higher number counts the leaders that crashed in a row.
CREATE TABLE IF NOT EXISTS `consign_intake` (
    `outbox` VARCHAR(160) NOT NULL,
    `existing_rows` VARCHAR(16) NOT NULL,
    `open_terms` BIGINT NOT NULL,
    `rows_met` BIGINT NOT NULL,
    PRIMARY KEY (`outbox`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
