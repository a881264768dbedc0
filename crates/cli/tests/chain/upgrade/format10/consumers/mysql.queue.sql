-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799475073

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799475067793);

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
    (10, 'points', 'a4-queued', 'Paid', '[["tenant","7"],["consign-aggregate-type","order"],["consign-aggregate-id","a"],["cloudEvents:specversion","1.0"],["cloudEvents:id","a4-queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","a"],["cloudEvents:time","2027-01-09T06:11:12.763669Z"]]', 1799475072806, 0, NULL, NULL, CAST('{"name": "a4-queued", "account": "open", "amount": 10}' AS BLOB)),
    (11, 'points', 'b3-queued', 'Paid', '[["tenant","7"],["consign-aggregate-type","order"],["consign-aggregate-id","é"],["cloudEvents:specversion","1.0"],["cloudEvents:id","b3-queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","é"],["cloudEvents:time","2027-01-09T06:11:12.765855Z"]]', 1799475072807, 0, NULL, NULL, CAST('{"name": "b3-queued", "account": "open", "amount": 10}' AS BLOB));
