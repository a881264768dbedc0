-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474906

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799474888545);

CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
);
INSERT INTO consign_queue_binding (topic, queue) VALUES
    ('Paid', 'points');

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
    (5, 'points', 'queued', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","queued"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","queued"],["cloudEvents:time","2027-01-09T06:08:24.559066Z"]]', 1799474904665, 0, NULL, NULL, CAST('{"name": "queued", "account": "open", "amount": 10}' AS BLOB));
