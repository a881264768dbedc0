-- The shop's own tables. consign creates outbox_event and consumed_operation.

CREATE TABLE IF NOT EXISTS purchase_order (
    id BIGINT PRIMARY KEY,
    user_id BIGINT NOT NULL,
    amount BIGINT NOT NULL
);

-- The handler adds each order's amount to points.
CREATE TABLE IF NOT EXISTS account (
    user_id BIGINT PRIMARY KEY,
    points BIGINT NOT NULL DEFAULT 0 CHECK (points <= 1000000)
);

INSERT INTO account (user_id) VALUES (7) ON CONFLICT DO NOTHING;
