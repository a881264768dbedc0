-- Purpose: the number of rows that leaders have seen other programs delete from an append-only table.
CREATE TABLE `consign_foreign_delete` (
    `table_name` VARCHAR(160) NOT NULL,
    `deleted_rows` BIGINT NOT NULL,
    `last_seen_at` DATETIME(6) NOT NULL,
    PRIMARY KEY (`table_name`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
