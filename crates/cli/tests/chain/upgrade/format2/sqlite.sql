-- What version 973a144 wrote on SQLite: events in every state, two of them claimed by relays that were killed, a marker, a parked
-- delivery, a conflict and a dead delivery. A second outbox, `provider_call`, has HTTP calls that are done, in doubt and waiting.

CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL);
INSERT INTO points_account (`user_id`, `points`) VALUES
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
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`) VALUES
    (1, 'unreadable', '3', 'OrderPaid', '{"orderId":3}', 'SENT', 1, '2026-12-26 13:55:02.714000', 'confirmed', '2026-12-26 13:55:02.714000', '2026-12-26 13:55:02.814000'),
    (2, 'sent', '1', 'OrderPaid', '{"orderId":1,"userId":7,"amount":10}', 'SENT', 1, '2026-12-26 13:55:02.925000', 'confirmed', '2026-12-26 13:55:02.925000', '2026-12-26 13:55:02.975000');
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `headers`, `status`, `attempts`, `available_at`, `last_outcome`, `last_error`, `created_at`) VALUES
    (3, 'dead', '2', 'OrderPaid', '{"orderId":2,"userId":7,"amount":10}', '[1]', 'DEAD', 1, '2026-12-26 13:55:03.133000', 'dead', 'headers: an array instead of an object', '2026-12-26 13:55:03.133000');
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`) VALUES
    (4, 'conflict', '1', 'OrderPaid', '{"orderId":1,"userId":7,"amount":99}', 'SENT', 1, '2026-12-26 13:55:03.249000', 'confirmed', '2026-12-26 13:55:03.249000', '2026-12-26 13:55:03.297000'),
    (5, 'parked', '4', 'OrderPaid', '{"orderId":4,"userId":10,"amount":10}', 'SENT', 1, '2026-12-26 13:55:03.351000', 'confirmed', '2026-12-26 13:55:03.351000', '2026-12-26 13:55:03.430000'),
    (6, 'queued', '9', 'OrderPaid', '{"orderId":9,"userId":9,"amount":10}', 'SENT', 1, '2026-12-26 13:55:03.581000', 'confirmed', '2026-12-26 13:55:03.581000', '2026-12-26 13:55:03.724000');
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `last_error`, `created_at`) VALUES
    (7, 'returned', '5', 'OrderShipped', '{"orderId":5,"userId":7,"amount":10}', 'NEW', 1, '2026-12-26 13:55:04.816000', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")', '2026-12-26 13:55:03.793000');
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    (8, 'abandoned', '6', 'OrderPaid', '{"orderId":6,"userId":8,"amount":10}', 'SENDING', 1, '2026-12-26 13:55:04.290000', '3ec256869afc90f7a29ede932e685022', '2026-12-26 13:56:04.517000', '2026-12-26 13:55:04.290000'),
    (9, 'leased', '6', 'OrderPaid', '{"orderId":7,"userId":8,"amount":10}', 'SENDING', 1, '2026-12-26 13:55:04.577000', 'db6306e4e4cb321234ad65ea9ba6aaed', '2026-12-26 13:56:04.702000', '2026-12-26 13:55:04.577000');
INSERT INTO outbox_event (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `created_at`) VALUES
    (10, 'waiting', '8', 'OrderPaid', '{"orderId":8,"userId":9,"amount":10}', 'NEW', 0, '2026-12-26 13:55:04.714000', '2026-12-26 13:55:04.714000');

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
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`) VALUES
    (1, 'unreadable', '9bbb94669612cd54f059bc6c828b7ec5', 'relay', '2026-12-26 13:55:02.797000', '2026-12-26 13:55:02.814000', 'confirmed'),
    (2, 'sent', 'e103226c88e0fe7baa6dc26269cb724d', 'relay', '2026-12-26 13:55:02.966000', '2026-12-26 13:55:02.974000', 'confirmed');
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    (3, 'dead', '809398a24bfd69ad2500fc28d6425c35', 'relay', '2026-12-26 13:55:03.179000', '2026-12-26 13:55:03.193000', 'dead', 'headers: an array instead of an object');
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`) VALUES
    (4, 'conflict', '8d2357a774059fd8bfaeb38ae9df5352', 'relay', '2026-12-26 13:55:03.270000', '2026-12-26 13:55:03.294000', 'confirmed'),
    (5, 'parked', '80379219f06cb4b876a4aefa80191da6', 'relay', '2026-12-26 13:55:03.410000', '2026-12-26 13:55:03.430000', 'confirmed'),
    (6, 'call-done', '62f2f3ad60a4cd03c6ce30631cbcdff4', 'relay', '2026-12-26 13:55:03.464000', '2026-12-26 13:55:03.498000', 'confirmed'),
    (7, 'queued', 'c6fb84649893f78f17126a8346c363b0', 'relay', '2026-12-26 13:55:03.700000', '2026-12-26 13:55:03.724000', 'confirmed');
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    (8, 'returned', '3a97506bc8a41c4189896ddcb4d52365', 'relay', '2026-12-26 13:55:03.823000', '2026-12-26 13:55:03.845000', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);

CREATE TABLE "consign_trouble" (
    "owner" VARCHAR(160) NOT NULL,
    "scope" VARCHAR(512) NOT NULL,
    "began_at" TEXT NOT NULL,
    "paused_until" TEXT NULL,
    "reason" TEXT NOT NULL,
    "failed_at" TEXT NOT NULL,
    "succeeded_at" TEXT NULL,
    PRIMARY KEY ("owner", "scope")
);

CREATE TABLE "consign_effect_doubt" (
    "event_id" VARCHAR(255) NOT NULL,
    "outbox" VARCHAR(160) NOT NULL,
    "destination" VARCHAR(64) NOT NULL,
    "effect_key" VARCHAR(36) NULL,
    "token" VARCHAR(32) NULL,
    "doubtful_since" TEXT NULL,
    "quiet_since" TEXT NULL,
    "outcome" VARCHAR(16) NULL,
    "learnt_by" VARCHAR(8) NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) NULL,
    "request_id" VARCHAR(255) NULL,
    "body" BLOB NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) NULL,
    "second_reference" VARCHAR(255) NULL,
    PRIMARY KEY ("event_id")
);
INSERT INTO consign_effect_doubt (`event_id`, `outbox`, `destination`, `token`, `doubtful_since`, `quiet_since`, `body_cut`) VALUES
    ('call-blind', 'provider_call', 'blind', 'c22c601e632715d68cfc1aa656ffbc19', '2026-12-26 13:55:04.093000', '2026-12-26 13:55:19.093000', 0),
    ('call-keyed', 'provider_call', 'keyed', '37aba01450b236807c0b583a603e52be', '2026-12-26 13:55:04.269000', '2026-12-26 13:55:19.269000', 0);

CREATE TABLE "consign_effect_result" (
    "event_id" VARCHAR(255) NOT NULL,
    "outbox" VARCHAR(160) NOT NULL,
    "destination" VARCHAR(64) NOT NULL,
    "effect_key" VARCHAR(36) NOT NULL,
    "outcome" VARCHAR(16) NOT NULL,
    "learnt_by" VARCHAR(8) NOT NULL,
    "status" SMALLINT NULL,
    "reference" VARCHAR(255) NULL,
    "request_id" VARCHAR(255) NULL,
    "body" BLOB NULL,
    "body_cut" BOOLEAN NOT NULL DEFAULT FALSE,
    "follow_up" VARCHAR(255) NULL,
    "second_reference" VARCHAR(255) NULL,
    "doubled" BOOLEAN NOT NULL DEFAULT FALSE,
    "first_left_at" TEXT NULL,
    "answered_at" TEXT NOT NULL,
    PRIMARY KEY ("event_id")
);
CREATE INDEX "consign_effect_result_outbox" ON "consign_effect_result" ("outbox", "doubled", "answered_at");
INSERT INTO consign_effect_result (`event_id`, `outbox`, `destination`, `effect_key`, `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `doubled`, `first_left_at`, `answered_at`) VALUES
    ('call-done', 'provider_call', 'blind', 'ecc3ab69-8f11-839a-8f22-bf9e8c1cec2d', 'confirmed', 'answer', 200, 'ch_1', 'req_1', CAST('{"id":"ch_1","order":1,"status":"succeeded"}' AS BLOB), 0, 0, '2026-12-26 13:55:03.485000', '2026-12-26 13:55:03.506000');

CREATE TABLE "provider_call" (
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
CREATE INDEX "provider_call_pending" ON "provider_call" ("status", "available_at", "event_id");
INSERT INTO provider_call (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`) VALUES
    (1, 'call-done', '1', 'blind', '{"order":1}', 'SENT', 1, '2026-12-26 13:55:03.453000', 'confirmed', '2026-12-26 13:55:03.453000', '2026-12-26 13:55:03.499000');
INSERT INTO provider_call (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    (2, 'call-blind', '2', 'blind', '{"order":2}', 'SENDING', 1, '2026-12-26 13:55:03.923000', 'a9bcfed4a32fe33d58a8d4c9a38f3052', '2026-12-26 13:56:04.083000', '2026-12-26 13:55:03.923000'),
    (3, 'call-keyed', '3', 'keyed', '{"order":3}', 'SENDING', 1, '2026-12-26 13:55:04.116000', '792aba820b7e86428f4f723e67463826', '2026-12-26 13:56:04.261000', '2026-12-26 13:55:04.116000');
INSERT INTO provider_call (`sequence`, `event_id`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `created_at`) VALUES
    (4, 'call-waiting', '4', 'blind', '{"order":4}', 'NEW', 0, '2026-12-26 13:55:04.715000', '2026-12-26 13:55:04.715000');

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
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `comparison_version`, `applied_at`, `user_id`, `amount`) VALUES
    ('points-award', 'order:1:paid', 'sent', 1, '2026-12-26 13:55:02.994000', 7, 10);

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
INSERT INTO consign_conflict (`id`, `consumer_name`, `business_key`, `content_digest`, `event_id`, `existing_event_id`, `comparison`, `existing`, `message_id`, `message_type`, `source`, `headers`, `payload_bytes`, `existing_payload_bytes`, `count`, `first_seen_at`, `last_seen_at`, `payload`, `existing_payload`) VALUES
    (1, 'points-award', 'order:1:paid', 'fcbaa7aaef8c93db3b13dd600dbf4fb36b755b1c688227cddb43c2a5c0307483', 'conflict', 'sent', 'user_id=7, amount=99', 'user_id=7, amount=10', 'conflict', 'OrderPaid', 'points', '{"consign-aggregate-id":"1","cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"1","cloudEvents:time":"2026-12-26T13:55:03.249000Z"}', 36, 36, 1, '2026-12-26 13:55:03.308000', '2026-12-26 13:55:03.308000', CAST('{"orderId":1,"userId":7,"amount":99}' AS BLOB), CAST('{"orderId":1,"userId":7,"amount":10}' AS BLOB));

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
INSERT INTO consign_dead_delivery (`id`, `consumer_name`, `content_digest`, `message_id`, `message_type`, `source`, `reason`, `attempts`, `headers`, `payload_bytes`, `count`, `first_seen_at`, `last_seen_at`, `payload`) VALUES
    (1, 'points-award', '0d5f08f8f3ee375560541dc52165617d299ad8e582ee9c084a62cd4103a68c2a', 'unreadable', 'OrderPaid', 'points', 'amount is missing: payload field /amount is absent or null', 2, '{"cloudEvents:id":"unreadable","cloudEvents:source":"consign/main","cloudEvents:specversion":"1.0","cloudEvents:subject":"3","cloudEvents:time":"2026-12-26T13:55:02.714000Z","cloudEvents:type":"OrderPaid","consign-aggregate-id":"3"}', 13, 1, '2026-12-26 13:55:03.057000', '2026-12-26 13:55:03.057000', CAST('{"orderId":3}' AS BLOB));

CREATE TABLE "consign_progress" (
    "consumer_name" VARCHAR(128) NOT NULL,
    "aggregate" VARCHAR(255) NOT NULL,
    "version" BIGINT NULL,
    "state" VARCHAR(64) NULL,
    "updated_at" TEXT NOT NULL,
    PRIMARY KEY ("consumer_name", "aggregate")
);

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
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `reason`, `detail`, `attempts`, `due_at`, `parked_at`, `payload`) VALUES
    (2, 'points-award', '5b1eed8b695cc3a1558b0d1a8bdc0218114259ef11ee242bfce00a21d056942c', 'order:4:paid', 'parked', 'OrderPaid', 'points', '{"consign-aggregate-id":"4","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"4","cloudEvents:time":"2026-12-26T13:55:03.351000Z"}', 'RETRY', 'statement 1 of points-award changed 0 rows, expected exactly 1', 1, '2026-12-26 13:55:04.006000', '2026-12-26 13:55:03.451000', CAST('{"orderId":4,"userId":10,"amount":10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);

CREATE TABLE "consign_reconcile" (
    "check_name" VARCHAR(200) NOT NULL,
    "run" BIGINT NOT NULL,
    "finished_at" TEXT NOT NULL,
    "left_keys" BIGINT NOT NULL,
    "right_keys" BIGINT NOT NULL,
    "missing" BIGINT NOT NULL,
    "extra" BIGINT NOT NULL,
    "different" BIGINT NOT NULL,
    "unjudged" BIGINT NOT NULL,
    "failure" VARCHAR(1024) NULL,
    PRIMARY KEY ("check_name", "run")
);

CREATE TABLE "consign_discrepancy" (
    "check_name" VARCHAR(200) NOT NULL,
    "line" BIGINT NOT NULL,
    "kind" VARCHAR(16) NOT NULL,
    "business_key" VARCHAR(1024) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "place" VARCHAR(16) NULL,
    "detail" VARCHAR(1024) NOT NULL,
    "first_seen_at" TEXT NOT NULL,
    PRIMARY KEY ("check_name", "line")
);

-- Dates that must not age with this file: the lease of `leased` still runs, the others have ended, and the provider knows its keys.
UPDATE outbox_event SET locked_until = strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 hour') WHERE event_id = 'leased';
UPDATE outbox_event SET locked_until = strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 minute') WHERE event_id = 'abandoned';
UPDATE provider_call SET locked_until = strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 minute') WHERE status = 'SENDING';
UPDATE consign_effect_doubt SET doubtful_since = strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 minute'), quiet_since = strftime('%Y-%m-%d %H:%M:%f000', 'now', '-1 minute');
