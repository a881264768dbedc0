-- Purpose: the rows of append-only tables that were sent and are still to be deleted, one receipt for each settle.
-- Why: `sent_rows` has a line for each row, with its event id, a tab and its checksum.
CREATE TABLE IF NOT EXISTS `consign_receipt` (
    `id` BIGINT NOT NULL AUTO_INCREMENT,
    `outbox` VARCHAR(160) NOT NULL,
    `row_count` INT NOT NULL,
    `sent_rows` MEDIUMBLOB NOT NULL,
    PRIMARY KEY (`id`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
