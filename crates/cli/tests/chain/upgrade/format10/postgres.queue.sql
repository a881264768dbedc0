-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474714

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1799474700049),
    ('billing', 1799474700051),
    ('audit', 1799474700061);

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
    (2, 'audit', 'dead-delivery', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","dead-delivery"],["cloudEvents:specversion","1.0"],["cloudEvents:id","dead-delivery"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","dead-delivery"],["cloudEvents:time","2027-01-09T06:05:00.373083Z"]]', 1799474701920, 0, NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB)),
    (4, 'audit', 'sent', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","sent"],["cloudEvents:time","2027-01-09T06:05:02.628860Z"]]', 1799474702697, 0, NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB)),
    (6, 'audit', 'conflict', 'Paid', '[["consign-outbox","main"],["cloudEvents:specversion","1.0"],["cloudEvents:id","conflict"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:time","2027-01-09T06:05:03.390361Z"]]', 1799474703515, 0, NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB)),
    (8, 'audit', 'parked', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","parked"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","parked"],["cloudEvents:time","2027-01-09T06:05:04.129911Z"]]', 1799474704204, 0, NULL, NULL, CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB)),
    (10, 'audit', 'push-sent', 'Billed', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","push-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-sent"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-sent"],["cloudEvents:time","2027-01-09T06:05:04.873807Z"]]', 1799474704972, 0, NULL, NULL, CAST('{"name": "push-sent", "account": "open", "amount": 10}' AS BLOB)),
    (12, 'audit', 'push-rejected', 'Billed', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","push-rejected"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-rejected"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-rejected"],["cloudEvents:time","2027-01-09T06:05:05.564546Z"]]', 1799474705634, 0, NULL, NULL, CAST('{"name": "push-rejected", "account": "open", "amount": 10}' AS BLOB)),
    (14, 'audit', 'push-fails', 'Billed', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","push-fails"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-fails"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-fails"],["cloudEvents:time","2027-01-09T06:05:06.368702Z"]]', 1799474706442, 0, NULL, NULL, CAST('{"name": "push-fails", "account": "open", "amount": 10}' AS BLOB)),
    (16, 'audit', 'push-hangs', 'Billed', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","push-hangs"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-hangs"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-hangs"],["cloudEvents:time","2027-01-09T06:05:06.936308Z"]]', 1799474707025, 0, NULL, NULL, CAST('{"name": "push-hangs", "account": "open", "amount": 10}' AS BLOB)),
    (17, 'points', 'queued', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","queued"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","queued"],["cloudEvents:time","2027-01-09T06:05:07.642253Z"]]', 1799474707715, 0, NULL, NULL, CAST('{"name": "queued", "account": "open", "amount": 10}' AS BLOB)),
    (18, 'audit', 'queued', 'Paid', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","queued"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","queued"],["cloudEvents:time","2027-01-09T06:05:07.642253Z"]]', 1799474707715, 0, NULL, NULL, CAST('{"name": "queued", "account": "open", "amount": 10}' AS BLOB)),
    (20, 'audit', 'push-new', 'Billed', '[["tenant","7"],["consign-outbox","main"],["consign-aggregate-id","push-new"],["cloudEvents:specversion","1.0"],["cloudEvents:id","push-new"],["cloudEvents:type","Billed"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","push-new"],["cloudEvents:time","2027-01-09T06:05:07.818529Z"]]', 1799474707908, 0, NULL, NULL, CAST('{"name": "push-new", "account": "open", "amount": 10}' AS BLOB)),
    (21, 'points', 'shop-sent', 'Paid', '[["tenant","7"],["consign-outbox","shop"],["consign-aggregate-id","shop-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","shop-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","shop-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474708501, 0, NULL, NULL, CAST('{"name": "shop-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (22, 'audit', 'shop-sent', 'Paid', '[["tenant","7"],["consign-outbox","shop"],["consign-aggregate-id","shop-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","shop-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","shop-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474708501, 0, NULL, NULL, CAST('{"name": "shop-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (23, 'points', 'log-undeletable', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-undeletable"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-undeletable"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-undeletable"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474710741, 0, NULL, NULL, CAST('{"name": "log-undeletable", "amount": 10, "account": "open"}' AS BLOB)),
    (24, 'audit', 'log-undeletable', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-undeletable"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-undeletable"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-undeletable"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474710741, 0, NULL, NULL, CAST('{"name": "log-undeletable", "amount": 10, "account": "open"}' AS BLOB)),
    (25, 'points', 'log-1-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-1-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-1-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-1-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711053, 0, NULL, NULL, CAST('{"name": "log-1-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (26, 'audit', 'log-1-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-1-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-1-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-1-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711053, 0, NULL, NULL, CAST('{"name": "log-1-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (27, 'points', 'log-2-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-2-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-2-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-2-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711053, 0, NULL, NULL, CAST('{"name": "log-2-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (28, 'audit', 'log-2-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-2-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-2-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-2-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711053, 0, NULL, NULL, CAST('{"name": "log-2-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (29, 'points', 'log-3-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-3-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-3-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-3-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711088, 0, NULL, NULL, CAST('{"name": "log-3-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (30, 'audit', 'log-3-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-3-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-3-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-3-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711088, 0, NULL, NULL, CAST('{"name": "log-3-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (31, 'points', 'log-4-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-4-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-4-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-4-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711098, 0, NULL, NULL, CAST('{"name": "log-4-sent", "amount": 10, "account": "open"}' AS BLOB)),
    (32, 'audit', 'log-4-sent', 'Paid', '[["tenant","7"],["consign-outbox","log"],["consign-aggregate-type","order"],["consign-aggregate-id","log-4-sent"],["cloudEvents:specversion","1.0"],["cloudEvents:id","log-4-sent"],["cloudEvents:type","Paid"],["cloudEvents:source","consign/bus"],["cloudEvents:subject","log-4-sent"],["cloudEvents:time","2020-03-01T08:00:00.500000Z"]]', 1799474711098, 0, NULL, NULL, CAST('{"name": "log-4-sent", "amount": 10, "account": "open"}' AS BLOB));
