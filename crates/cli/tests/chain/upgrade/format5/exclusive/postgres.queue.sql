-- Written by `cargo xtask dump` with release cc7fe28f. Do not edit.
-- Unix time: 1798694092

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1798694082671),
    ('audit', 1798694082677);

CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
);
INSERT INTO consign_queue_binding (topic, queue) VALUES
    ('Paid', 'points'),
    ('*', 'audit');

CREATE TABLE consign_queue_message (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    message_id TEXT NOT NULL,
    type TEXT NOT NULL,
    headers TEXT NOT NULL,
    available_at INTEGER NOT NULL,
    delivery_count INTEGER NOT NULL DEFAULT 0,
    lease_token TEXT,
    locked_until INTEGER,
    body BLOB NOT NULL
);
CREATE INDEX consign_queue_message_queue ON consign_queue_message (queue);
INSERT INTO consign_queue_message (id, queue, message_id, type, headers, available_at, delivery_count, lease_token, locked_until, body) VALUES
    (2, 'audit', 'paid-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","paid-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","paid-sent"],["cloudEvents:time","2026-12-31T05:14:42.980917Z"]]', 1798694084748, 0, NULL, NULL, CAST('{"name": "paid-sent", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2026-12-31T05:14:45.729958Z"]]', 1798694085871, 0, NULL, NULL, CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));
