-- The order service's tables, on MySQL 8.0.17 or later. Safe to run again. The collation compares keys byte by byte.
-- On MariaDB, replace utf8mb4_0900_bin with utf8mb4_nopad_bin.

CREATE TABLE IF NOT EXISTS purchase_order (
    id     BIGINT      NOT NULL,
    status VARCHAR(16) NOT NULL,
    PRIMARY KEY (id)
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4;

-- The outbox, as an application may already have it. consign adds some invisible columns.
CREATE TABLE IF NOT EXISTS outbox_event (
    event_id     VARCHAR(64)  NOT NULL,
    sequence     BIGINT       NOT NULL AUTO_INCREMENT UNIQUE,
    aggregate_id BIGINT       NOT NULL,
    event_type   VARCHAR(64)  NOT NULL,
    payload      LONGTEXT     NOT NULL, -- the JSON type would reorder keys and round large numbers
    status       VARCHAR(16)  NOT NULL,
    attempts     INT          NOT NULL DEFAULT 0,
    available_at DATETIME(6)  NOT NULL,
    lease_token  VARCHAR(64)  NULL,
    locked_until DATETIME(6)  NULL,
    created_at   DATETIME(6)  NOT NULL,
    PRIMARY KEY (event_id),
    KEY idx_pending (status, available_at, event_id),
    KEY idx_order (status, sequence, available_at) -- exclusive mode needs it to keep the order
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4 COLLATE = utf8mb4_0900_bin;
