-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130240

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799130232203),
    ('audit', 1799130232203);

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
    (2, 'audit', 'bonus-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","bonus-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","bonus-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","bonus-sent"],["cloudEvents:time","2027-01-05T06:23:52.664630Z"]]', 1799130232900, 0, NULL, NULL, CAST('{"name": "bonus-sent", "account": "open", "amount": 10}' AS BLOB)),
    (6, 'audit', 'paid-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","paid-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","paid-sent"],["cloudEvents:time","2027-01-05T06:23:54.509698Z"]]', 1799130234531, 0, NULL, NULL, CAST('{"name": "paid-sent", "account": "open", "amount": 10}' AS BLOB)),
    (8, 'audit', 'delayed-sent', 'Paid', '[["tenant","7"],["consign-due-micros","1799130237604893"],["consign-aggregate-id","delayed-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","delayed-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","delayed-sent"],["cloudEvents:time","2027-01-05T04:23:57.604893Z"]]', 1799130237684, 0, NULL, NULL, CAST('{"name": "delayed-sent", "account": "open", "amount": 10}' AS BLOB)),
    (10, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2027-01-05T06:23:57.966868Z"]]', 1799130238032, 0, NULL, NULL, CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));
