-- Purpose: the destinations and consumers that an operator has paused. A resume deletes the row.
CREATE TABLE IF NOT EXISTS `consign_pause` (
    `subject` VARCHAR(255) NOT NULL,
    `paused_at` DATETIME(6) NOT NULL,
    `actor` VARCHAR(128) NOT NULL,
    `note` VARCHAR(1024) NULL,
    PRIMARY KEY (`subject`)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = /*M! utf8mb4_nopad_bin */ /*!80000 utf8mb4_0900_bin */;
