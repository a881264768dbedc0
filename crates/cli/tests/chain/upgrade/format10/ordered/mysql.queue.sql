-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474793

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799474780606),
    ('audit', 1799474780608);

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
    (2, 'audit', 'a1-sent', 'Paid', '[["tenant","7"],["consign-outbox","eu"],["consign-aggregate-id","a"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","a1-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","a"],["cloudEvents:time","2027-01-09T06:06:20.731452Z"]]', 1799474782668, 0, NULL, NULL, CAST('{"name": "a1-sent", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'audit', 'b1-parked', 'Paid', '[["tenant","7"],["consign-outbox","us"],["consign-aggregate-id","b"],["consign-aggregate-version","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","b1-parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","b"],["cloudEvents:time","2027-01-09T06:06:23.196151Z"]]', 1799474783319, 0, NULL, NULL, CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (6, 'audit', 'b2-early', 'Paid', '[["tenant","7"],["consign-outbox","us"],["consign-aggregate-id","b"],["consign-aggregate-version","2"],["cloudEvents:specversion","1.0"],["cloudEvents:id","b2-early"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","b"],["cloudEvents:time","2027-01-09T06:06:23.197568Z"]]', 1799474783349, 0, NULL, NULL, CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB)),
    (8, 'audit', 'twin', 'Paid', '[["tenant","7"],["consign-outbox","eu"],["consign-aggregate-id","twin"],["consign-aggregate-version","3"],["cloudEvents:specversion","1.0"],["cloudEvents:id","twin"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","twin"],["cloudEvents:time","2027-01-09T06:06:24.161622Z"]]', 1799474784295, 0, NULL, NULL, CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB)),
    (10, 'audit', 'twin', 'Paid', '[["tenant","7"],["consign-outbox","us"],["consign-aggregate-id","twin"],["consign-aggregate-version","3"],["cloudEvents:specversion","1.0"],["cloudEvents:id","twin"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","twin"],["cloudEvents:time","2027-01-09T06:06:24.332092Z"]]', 1799474784541, 0, NULL, NULL, CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB));
