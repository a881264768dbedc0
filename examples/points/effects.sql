-- Inserts two refunds and a text message. Safe to run again: existing tables and rows are kept.

CREATE TABLE IF NOT EXISTS outbox_event (
    event_id       VARCHAR(64) NOT NULL PRIMARY KEY,
    aggregate_type VARCHAR(64) NOT NULL,
    aggregate_id   BIGINT      NOT NULL,
    event_type     VARCHAR(64) NOT NULL,
    payload        BLOB        NOT NULL,
    status         VARCHAR(16) NOT NULL,
    attempts       INT         NOT NULL DEFAULT 0,
    available_at   TEXT        NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    lease_token    VARCHAR(64) NULL,
    locked_until   TEXT        NULL,
    created_at     TEXT        NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now'))
);

CREATE TABLE IF NOT EXISTS order_history (order_id BIGINT NOT NULL, what VARCHAR(64) NOT NULL);

-- The shop would insert these in its business transactions. Each payload is the request body for the
-- provider, and `quirks` selects the failures that the stub simulates. The text message has an aggregate
-- type of its own, so that it never holds back its order's other events.
INSERT INTO outbox_event (event_id, aggregate_type, aggregate_id, event_type, payload, status) VALUES
    ('refund-42', 'order', 42, 'RefundRequested', '{"order":42,"amount":100,"quirks":["hang-up"]}', 'NEW'),
    ('refund-43', 'order', 43, 'RefundRequested', '{"order":43,"amount":100,"quirks":["decline"]}', 'NEW'),
    ('sms-44', 'order-sms', 44, 'SmsRequested', '{"order":44,"text":"You have 100 points more.","quirks":["hang-up"]}', 'NEW')
ON CONFLICT DO NOTHING;
