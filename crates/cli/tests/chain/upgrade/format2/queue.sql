-- The embedded queue of version 973a144, with a message of the event `queued` that no consumer has taken yet.

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
);
INSERT INTO consign_queue (`name`, `created_at`) VALUES
    ('points', 1798293302685),
    ('audit', 1798293302686);

CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
);
INSERT INTO consign_queue_binding (`topic`, `queue`) VALUES
    ('OrderPaid', 'points'),
    ('OrderPaid', 'audit'),
    ('OrderCreated', 'audit');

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
INSERT INTO consign_queue_message (`id`, `queue`, `message_id`, `type`, `headers`, `available_at`, `delivery_count`, `body`) VALUES
    (2, 'audit', 'unreadable', 'OrderPaid', '[["consign-aggregate-id","3"],["cloudEvents:specversion","1.0"],["cloudEvents:id","unreadable"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","3"],["cloudEvents:time","2026-12-26T13:55:02.714000Z"]]', 1798293302811, 0, CAST('{"orderId":3}' AS BLOB)),
    (4, 'audit', 'sent', 'OrderPaid', '[["consign-aggregate-id","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","sent"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","1"],["cloudEvents:time","2026-12-26T13:55:02.925000Z"]]', 1798293302969, 0, CAST('{"orderId":1,"userId":7,"amount":10}' AS BLOB)),
    (6, 'audit', 'conflict', 'OrderPaid', '[["consign-aggregate-id","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","conflict"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","1"],["cloudEvents:time","2026-12-26T13:55:03.249000Z"]]', 1798293303286, 0, CAST('{"orderId":1,"userId":7,"amount":99}' AS BLOB)),
    (8, 'audit', 'parked', 'OrderPaid', '[["consign-aggregate-id","4"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","4"],["cloudEvents:time","2026-12-26T13:55:03.351000Z"]]', 1798293303417, 0, CAST('{"orderId":4,"userId":10,"amount":10}' AS BLOB)),
    (9, 'points', 'queued', 'OrderPaid', '[["consign-aggregate-id","9"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","9"],["cloudEvents:time","2026-12-26T13:55:03.581000Z"]]', 1798293303714, 0, CAST('{"orderId":9,"userId":9,"amount":10}' AS BLOB)),
    (10, 'audit', 'queued', 'OrderPaid', '[["consign-aggregate-id","9"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","9"],["cloudEvents:time","2026-12-26T13:55:03.581000Z"]]', 1798293303714, 0, CAST('{"orderId":9,"userId":9,"amount":10}' AS BLOB));
