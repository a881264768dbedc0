-- What version 7f92bc3 wrote on SQLite; see mysql.sql.

CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
INSERT INTO points_account (user_id, points) VALUES
    (7, 10),
    (8, 0),
    (9, 0);

CREATE TABLE "outbox_event" (
    "sequence" INTEGER PRIMARY KEY AUTOINCREMENT,
    "event_id" VARCHAR(64) NOT NULL,
    "aggregate_type" VARCHAR(64) NULL,
    "aggregate_id" VARCHAR(128) NULL,
    "aggregate_version" BIGINT NULL,
    "event_type" VARCHAR(64) NOT NULL,
    "business_key" VARCHAR(128) NULL,
    "payload" BLOB NULL,
    "headers" TEXT NULL,
    "destination" VARCHAR(64) NULL,
    "route_key" VARCHAR(255) NULL,
    "status" VARCHAR(16) NOT NULL DEFAULT 'NEW',
    "attempts" INT NOT NULL DEFAULT 0,
    "available_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    "lease_token" VARCHAR(64) NULL,
    "locked_until" TEXT NULL,
    "last_outcome" VARCHAR(16) NULL,
    "last_error" VARCHAR(1024) NULL,
    "created_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    "sent_at" TEXT NULL,
    UNIQUE ("event_id")
);
CREATE INDEX "idx_pending" ON "outbox_event" ("status", "available_at", "event_id");
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    (1, 'sent', '1', 'OrderPaid', '{"orderId":1,"userId":7,"amount":10}', 'SENT', 1, '2025-01-02 01:27:59.139000', 'confirmed', '2025-01-02 01:27:59.139000', '2025-01-02 01:27:59.666000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, headers, status, attempts, available_at, last_outcome, last_error, created_at) VALUES
    (2, 'dead', '2', 'OrderPaid', '{"orderId":2,"userId":7,"amount":10}', '[1]', 'DEAD', 1, '2025-01-02 01:27:59.188000', 'dead', 'headers: an array instead of an object', '2025-01-02 01:27:59.188000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    (3, 'conflict', '1', 'OrderPaid', '{"orderId":1,"userId":7,"amount":99}', 'SENT', 1, '2025-01-02 01:28:02.249000', 'confirmed', '2025-01-02 01:28:02.249000', '2025-01-02 01:28:03.094000'),
    (4, 'parked', '4', 'OrderPaid', '{"orderId":4,"userId":10,"amount":10}', 'SENT', 1, '2025-01-02 01:28:02.272000', 'confirmed', '2025-01-02 01:28:02.272000', '2025-01-02 01:28:03.094000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, last_error, created_at) VALUES
    (5, 'returned', '5', 'OrderShipped', '{"orderId":5,"userId":7,"amount":10}', 'NEW', 6, '2025-01-02 01:28:49.742000', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")', '2025-01-02 01:28:02.311000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    (6, 'unreadable', '3', 'OrderPaid', '{"orderId":3}', 'SENT', 1, '2025-01-02 01:28:06.456000', 'confirmed', '2025-01-02 01:28:06.456000', '2025-01-02 01:28:07.177000'),
    (7, 'queued', '9', 'OrderPaid', '{"orderId":9,"userId":9,"amount":10}', 'SENT', 1, '2025-01-02 01:28:11.679000', 'confirmed', '2025-01-02 01:28:11.679000', '2025-01-02 01:28:12.231000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, lease_token, locked_until, created_at) VALUES
    (8, 'abandoned', '6', 'OrderPaid', '{"orderId":6,"userId":8,"amount":10}', 'SENDING', 1, '2025-01-02 01:28:15.946000', 'f8a885b985457a1222fb35e4895afdda', '2025-01-02 01:28:46.087000', '2025-01-02 01:28:15.946000'),
    (9, 'leased', '6', 'OrderPaid', '{"orderId":7,"userId":8,"amount":10}', 'SENDING', 1, '2025-01-02 01:28:29.608000', '038d90f5ee1bbac586a0754eb64f8775', strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 hour'), '2025-01-02 01:28:29.608000');
INSERT INTO outbox_event (sequence, event_id, aggregate_id, event_type, payload, status, attempts, available_at, created_at) VALUES
    (10, 'waiting', '8', 'OrderPaid', '{"orderId":8,"userId":9,"amount":10}', 'NEW', 0, '2025-01-02 01:28:41.485000', '2025-01-02 01:28:41.485000');

CREATE TABLE "consumed_operation" (
    "consumer_name" VARCHAR(64) NOT NULL,
    "business_key" VARCHAR(128) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "fingerprint" CHAR(64) NULL,
    "aggregate_version" BIGINT NULL,
    "comparison_version" INT NULL,
    "applied_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')), "user_id"
    BIGINT NULL, "amount"
    BIGINT NULL,
    PRIMARY KEY ("consumer_name", "business_key")
);
INSERT INTO consumed_operation (consumer_name, business_key, event_id, comparison_version, applied_at, user_id, amount) VALUES
    ('points-award', 'order:1:paid', 'sent', 1, '2025-01-02 01:27:59.716000', 7, 10);

CREATE TABLE "consign_progress" (
    "consumer_name" VARCHAR(128) NOT NULL,
    "aggregate" VARCHAR(255) NOT NULL,
    "version" BIGINT NULL,
    "state" VARCHAR(64) NULL,
    "updated_at" TEXT NOT NULL,
    PRIMARY KEY ("consumer_name", "aggregate")
);

CREATE TABLE "consign_conflict" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "consumer_name" VARCHAR(128) NOT NULL,
    "business_key" VARCHAR(512) NOT NULL,
    "content_digest" CHAR(64) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "existing_event_id" VARCHAR(255) NULL,
    "comparison" TEXT NOT NULL,
    "existing" TEXT NOT NULL,
    "message_id" VARCHAR(255) NULL,
    "message_type" VARCHAR(255) NULL,
    "source" VARCHAR(255) NOT NULL,
    "headers" TEXT NULL,
    "payload_bytes" BIGINT NOT NULL,
    "existing_payload_bytes" BIGINT NULL,
    "count" BIGINT NOT NULL,
    "first_seen_at" TEXT NOT NULL,
    "last_seen_at" TEXT NOT NULL,
    "resolved_at" TEXT NULL,
    "resolution" VARCHAR(255) NULL,
    "payload" BLOB NOT NULL,
    "existing_payload" BLOB NULL,
    UNIQUE ("consumer_name", "business_key", "content_digest")
);
INSERT INTO consign_conflict (id, consumer_name, business_key, content_digest, event_id, existing_event_id, comparison, existing, message_id, message_type, source, headers, payload_bytes, existing_payload_bytes, count, first_seen_at, last_seen_at, payload, existing_payload) VALUES
    (1, 'points-award', 'order:1:paid', 'fcbaa7aaef8c93db3b13dd600dbf4fb36b755b1c688227cddb43c2a5c0307483', 'conflict', 'sent', 'user_id=7, amount=99', 'user_id=7, amount=10', 'conflict', 'OrderPaid', 'points', '{"consign-aggregate-id":"1","cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"1","cloudEvents:time":"2025-01-02T01:28:02.249000Z"}', 36, 36, 1, '2025-01-02 01:28:03.150000', '2025-01-02 01:28:03.150000', CAST('{"orderId":1,"userId":7,"amount":99}' AS BLOB), CAST('{"orderId":1,"userId":7,"amount":10}' AS BLOB));

CREATE TABLE "consign_dead_delivery" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "consumer_name" VARCHAR(128) NOT NULL,
    "content_digest" CHAR(64) NOT NULL,
    "business_key" VARCHAR(255) NULL,
    "message_id" VARCHAR(255) NULL,
    "message_type" VARCHAR(255) NULL,
    "source" VARCHAR(255) NOT NULL,
    "reason" VARCHAR(1024) NOT NULL,
    "attempts" INT NULL,
    "headers" TEXT NULL,
    "payload_bytes" BIGINT NOT NULL,
    "count" BIGINT NOT NULL,
    "first_seen_at" TEXT NOT NULL,
    "last_seen_at" TEXT NOT NULL,
    "resolved_at" TEXT NULL,
    "resolution" VARCHAR(255) NULL,
    "payload" BLOB NOT NULL,
    UNIQUE ("consumer_name", "content_digest")
);
INSERT INTO consign_dead_delivery (id, consumer_name, content_digest, message_id, message_type, source, reason, attempts, headers, payload_bytes, count, first_seen_at, last_seen_at, payload) VALUES
    (1, 'points-award', '0d5f08f8f3ee375560541dc52165617d299ad8e582ee9c084a62cd4103a68c2a', 'unreadable', 'OrderPaid', 'points', 'amount is missing: payload field /amount is absent or null', 1, '{"consign-aggregate-id":"3","cloudEvents:specversion":"1.0","cloudEvents:id":"unreadable","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"3","cloudEvents:time":"2025-01-02T01:28:06.456000Z"}', 13, 1, '2025-01-02 01:28:07.211000', '2025-01-02 01:28:07.211000', CAST('{"orderId":3}' AS BLOB));

CREATE TABLE "consign_parked_delivery" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "consumer_name" VARCHAR(128) NOT NULL,
    "content_digest" CHAR(64) NOT NULL,
    "business_key" VARCHAR(512) NULL,
    "message_id" VARCHAR(255) NULL,
    "message_type" VARCHAR(255) NULL,
    "source" VARCHAR(255) NOT NULL,
    "headers" TEXT NULL,
    "reason" VARCHAR(16) NOT NULL,
    "detail" VARCHAR(1024) NOT NULL,
    "attempts" INT NOT NULL,
    "aggregate" VARCHAR(255) NULL,
    "version" BIGINT NULL,
    "due_at" TEXT NOT NULL,
    "lease_token" VARCHAR(64) NULL,
    "locked_until" TEXT NULL,
    "parked_at" TEXT NOT NULL,
    "payload" BLOB NOT NULL,
    UNIQUE ("consumer_name", "content_digest")
);
CREATE INDEX "consign_parked_due" ON "consign_parked_delivery" ("consumer_name", "due_at");
CREATE INDEX "consign_parked_step"
    ON "consign_parked_delivery" ("consumer_name", "reason", "aggregate", "version");
INSERT INTO consign_parked_delivery (id, consumer_name, content_digest, business_key, message_id, message_type, source, headers, reason, detail, attempts, due_at, parked_at, payload) VALUES
    (1, 'points-award', '5b1eed8b695cc3a1558b0d1a8bdc0218114259ef11ee242bfce00a21d056942c', 'order:4:paid', 'parked', 'OrderPaid', 'points', '{"consign-aggregate-id":"4","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"4","cloudEvents:time":"2025-01-02T01:28:02.272000Z"}', 'RETRY', 'statement 1 of points-award changed 0 rows, expected exactly 1', 1, '2025-01-02 01:28:34.610000', '2025-01-02 01:28:03.170000', CAST('{"orderId":4,"userId":10,"amount":10}' AS BLOB));

CREATE TABLE "consign_attempt" (
    "attempt_id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "event_id" VARCHAR(255) NOT NULL,
    "lease_token" VARCHAR(64) NOT NULL,
    "relay" VARCHAR(128) NOT NULL,
    "started_at" TEXT NULL,
    "recorded_at" TEXT NOT NULL,
    "outcome" VARCHAR(16) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
CREATE INDEX "consign_attempt_event" ON "consign_attempt" ("event_id");
CREATE INDEX "consign_attempt_outcome" ON "consign_attempt" ("outcome", "recorded_at");
INSERT INTO consign_attempt (attempt_id, event_id, lease_token, relay, started_at, recorded_at, outcome, detail) VALUES
    (1, 'dead', 'eb2de0915e5ede94c425eac0e2d5eae4', 'relay', '2025-01-02 01:27:59.589000', '2025-01-02 01:27:59.626000', 'dead', 'headers: an array instead of an object');
INSERT INTO consign_attempt (attempt_id, event_id, lease_token, relay, started_at, recorded_at, outcome) VALUES
    (2, 'sent', 'eb2de0915e5ede94c425eac0e2d5eae4', 'relay', '2025-01-02 01:27:59.589000', '2025-01-02 01:27:59.659000', 'confirmed'),
    (3, 'conflict', '6858d8a0417848e32e74f05e7d8c8272', 'relay', '2025-01-02 01:28:03.042000', '2025-01-02 01:28:03.086000', 'confirmed');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
