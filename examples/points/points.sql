-- The points service's tables, on MySQL 8.0.17 or later. Safe to run again. The collation compares keys byte by byte.
-- On MariaDB, replace utf8mb4_0900_bin with utf8mb4_nopad_bin.

CREATE TABLE IF NOT EXISTS points_account (
    user_id BIGINT NOT NULL,
    points  BIGINT NOT NULL,
    PRIMARY KEY (user_id)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4;

-- One marker for each applied order. user_id and amount distinguish a duplicate from a conflict.
CREATE TABLE IF NOT EXISTS consumed_operation (
    consumer_name VARCHAR(64)  NOT NULL,
    business_key  VARCHAR(128) NOT NULL,
    event_id      VARCHAR(64)  NULL,
    user_id       BIGINT       NULL,
    amount        INT          NULL,
    PRIMARY KEY (consumer_name, business_key)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_0900_bin;

INSERT INTO points_account (user_id, points)
VALUES (7, 0), (8, 0), (9, 0)
ON DUPLICATE KEY UPDATE user_id = points_account.user_id;
