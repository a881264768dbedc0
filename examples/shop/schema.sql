-- The shop's own tables, for MySQL and PostgreSQL. consign creates outbox_event and consumed_operation.

CREATE TABLE IF NOT EXISTS purchase_order (
    id BIGINT PRIMARY KEY,
    user_id BIGINT NOT NULL,
    amount BIGINT NOT NULL
);

-- The consumer adds each order's amount to points, and the receiver adds it to spent.
CREATE TABLE IF NOT EXISTS account (
    user_id BIGINT PRIMARY KEY,
    points BIGINT NOT NULL DEFAULT 0,
    spent BIGINT NOT NULL DEFAULT 0
);

-- The requests that the receiver has applied.
CREATE TABLE IF NOT EXISTS received_request (
    idempotency_key VARCHAR(255) PRIMARY KEY
);

INSERT INTO account (user_id) SELECT 7 FROM (SELECT COUNT(*) AS n FROM account) AS accounts WHERE n = 0;
