-- Written by `cargo xtask dump` with release ad2d82fd. Do not edit.
-- Unix time: 1799131420

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799131417058),
    ('billing', 1799131417062),
    ('audit', 1799131417065);

CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
);
INSERT INTO consign_queue_binding (topic, queue) VALUES
    ('Paid', 'points'),
    ('Billed', 'billing'),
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
    (2, 'audit', 'dead-delivery', 'Paid', '[["tenant","7"],["consign-aggregate-id","dead-delivery"],["cloudEvents:specversion","1.0"],["cloudEvents:id","dead-delivery"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","dead-delivery"],["cloudEvents:time","2027-01-05T06:43:37.096000Z"]]', 1799131417179, 0, NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB)),
    (4, 'audit', 'sent', 'Paid', '[["tenant","7"],["consign-aggregate-id","sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","sent"],["cloudEvents:time","2027-01-05T06:43:37.331000Z"]]', 1799131417349, 0, NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB)),
    (6, 'audit', 'conflict', 'Paid', '[["cloudEvents:specversion","1.0"],["cloudEvents:id","conflict"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:time","2027-01-05T06:43:37.515000Z"]]', 1799131417624, 0, NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB)),
    (8, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2027-01-05T06:43:37.743000Z"]]', 1799131417790, 0, NULL, NULL, CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB)),
    (10, 'audit', 'push-sent', 'Billed', '[["tenant","7"],["consign-aggregate-id","push-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-sent"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-sent"],["cloudEvents:time","2027-01-05T06:43:37.983000Z"]]', 1799131418042, 0, NULL, NULL, CAST('{"name": "push-sent", "account": "open", "amount": 10}' AS BLOB)),
    (12, 'audit', 'push-rejected', 'Billed', '[["tenant","7"],["consign-aggregate-id","push-rejected"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-rejected"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-rejected"],["cloudEvents:time","2027-01-05T06:43:38.331000Z"]]', 1799131418381, 0, NULL, NULL, CAST('{"name": "push-rejected", "account": "open", "amount": 10}' AS BLOB)),
    (14, 'audit', 'push-fails', 'Billed', '[["tenant","7"],["consign-aggregate-id","push-fails"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-fails"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-fails"],["cloudEvents:time","2027-01-05T06:43:38.671000Z"]]', 1799131418718, 0, NULL, NULL, CAST('{"name": "push-fails", "account": "open", "amount": 10}' AS BLOB)),
    (16, 'audit', 'push-hangs', 'Billed', '[["tenant","7"],["consign-aggregate-id","push-hangs"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-hangs"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-hangs"],["cloudEvents:time","2027-01-05T06:43:38.891000Z"]]', 1799131418969, 0, NULL, NULL, CAST('{"name": "push-hangs", "account": "open", "amount": 10}' AS BLOB)),
    (17, 'points', 'queued', 'Paid', '[["tenant","7"],["consign-aggregate-id","queued"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","queued"],["cloudEvents:time","2027-01-05T06:43:39.284000Z"]]', 1799131419314, 0, NULL, NULL, CAST('{"name": "queued", "account": "open", "amount": 10}' AS BLOB)),
    (18, 'audit', 'queued', 'Paid', '[["tenant","7"],["consign-aggregate-id","queued"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","queued"],["cloudEvents:time","2027-01-05T06:43:39.284000Z"]]', 1799131419314, 0, NULL, NULL, CAST('{"name": "queued", "account": "open", "amount": 10}' AS BLOB)),
    (20, 'audit', 'push-new', 'Billed', '[["tenant","7"],["consign-aggregate-id","push-new"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-new"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-new"],["cloudEvents:time","2027-01-05T06:43:39.405000Z"]]', 1799131419482, 0, NULL, NULL, CAST('{"name": "push-new", "account": "open", "amount": 10}' AS BLOB));
