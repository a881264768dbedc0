-- Written by `cargo xtask dump` with release cc7fe28f. Do not edit.
-- Unix time: 1798694112

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1798694099480),
    ('audit', 1798694099491);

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
    (2, 'audit', 'paid-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","paid-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","paid-sent"],["cloudEvents:time","2026-12-31T05:15:00.099797Z"]]', 1798694101451, 0, NULL, NULL, CAST('{"name": "paid-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (4, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2026-12-31T05:15:02.708492Z"]]', 1798694102799, 0, NULL, NULL, CAST('{"name": "parked", "amount": 10, "account": "late"}' AS BLOB));
