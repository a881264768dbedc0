-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474827

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799474810829),
    ('audit', 1799474810831);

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
    (2, 'audit', 'bonus-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","bonus-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","bonus-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","bonus-sent"],["cloudEvents:time","2027-01-09T06:06:51.702623Z"]]', 1799474812922, 0, NULL, NULL, CAST('{"name": "bonus-sent", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'audit', 'points-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","points-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","points-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","points-sent"],["cloudEvents:time","2027-01-09T06:06:55.568093Z"]]', 1799474815726, 0, NULL, NULL, CAST('{"name": "points-sent", "account": "open", "amount": 10}' AS BLOB)),
    (8, 'audit', 'paid-sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","paid-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","paid-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","paid-sent"],["cloudEvents:time","2027-01-09T06:06:57.499806Z"]]', 1799474817609, 0, NULL, NULL, CAST('{"name": "paid-sent", "account": "open", "amount": 10}' AS BLOB)),
    (10, 'audit', 'delayed-sent', 'Paid', '[["tenant","7"],["consign-due-micros","1799474820747727"],["consign-aggregate-id","delayed-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","delayed-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","delayed-sent"],["cloudEvents:time","2027-01-09T04:07:00.747727Z"]]', 1799474820845, 0, NULL, NULL, CAST('{"name": "delayed-sent", "account": "open", "amount": 10}' AS BLOB)),
    (12, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2027-01-09T06:07:01.812202Z"]]', 1799474821921, 0, NULL, NULL, CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));
