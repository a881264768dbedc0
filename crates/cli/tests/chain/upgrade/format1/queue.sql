-- The embedded queue of version 7f92bc3, with a message of the event `queued` that nobody has taken yet.

CREATE TABLE consign_queue (
    name TEXT NOT NULL PRIMARY KEY,
    created_at INTEGER NOT NULL
) STRICT;
INSERT INTO consign_queue (name, created_at) VALUES
    ('points', 1735781278064),
    ('audit', 1735781278070);

CREATE TABLE consign_queue_binding (
    topic TEXT NOT NULL,
    queue TEXT NOT NULL REFERENCES consign_queue (name),
    PRIMARY KEY (topic, queue)
) STRICT;
INSERT INTO consign_queue_binding (topic, queue) VALUES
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
) STRICT;
CREATE INDEX consign_queue_message_queue ON consign_queue_message (queue);
INSERT INTO consign_queue_message (id, queue, message_id, type, headers, available_at, delivery_count, body) VALUES
    (2, 'audit', 'sent', 'OrderPaid', '[["consign-aggregate-id","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","sent"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","1"],["cloudEvents:time","2025-01-02T01:27:59.139000Z"]]', 1735781279614, 0, CAST('{"orderId":1,"userId":7,"amount":10}' AS BLOB)),
    (4, 'audit', 'conflict', 'OrderPaid', '[["consign-aggregate-id","1"],["cloudEvents:specversion","1.0"],["cloudEvents:id","conflict"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","1"],["cloudEvents:time","2025-01-02T01:28:02.249000Z"]]', 1735781283065, 0, CAST('{"orderId":1,"userId":7,"amount":99}' AS BLOB)),
    (6, 'audit', 'parked', 'OrderPaid', '[["consign-aggregate-id","4"],["cloudEvents:specversion","1.0"],["cloudEvents:id","parked"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","4"],["cloudEvents:time","2025-01-02T01:28:02.272000Z"]]', 1735781283068, 0, CAST('{"orderId":4,"userId":10,"amount":10}' AS BLOB)),
    (8, 'audit', 'unreadable', 'OrderPaid', '[["consign-aggregate-id","3"],["cloudEvents:specversion","1.0"],["cloudEvents:id","unreadable"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","3"],["cloudEvents:time","2025-01-02T01:28:06.456000Z"]]', 1735781287130, 0, CAST('{"orderId":3}' AS BLOB)),
    (9, 'points', 'queued', 'OrderPaid', '[["consign-aggregate-id","9"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","9"],["cloudEvents:time","2025-01-02T01:28:11.679000Z"]]', 1735781292219, 0, CAST('{"orderId":9,"userId":9,"amount":10}' AS BLOB)),
    (10, 'audit', 'queued', 'OrderPaid', '[["consign-aggregate-id","9"],["cloudEvents:specversion","1.0"],["cloudEvents:id","queued"],["cloudEvents:type","OrderPaid"],["cloudEvents:source","consign/main"],["cloudEvents:subject","9"],["cloudEvents:time","2025-01-02T01:28:11.679000Z"]]', 1735781292219, 0, CAST('{"orderId":9,"userId":9,"amount":10}' AS BLOB));
