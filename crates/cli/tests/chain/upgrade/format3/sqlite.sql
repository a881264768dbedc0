-- Written by `cargo xtask dump` with release ad2d82fd. Do not edit.
-- Unix time: 1799131420

CREATE TABLE account (id VARCHAR(40) PRIMARY KEY);
INSERT INTO account (id) VALUES
    ('open');

CREATE TABLE effect (name VARCHAR(40) NOT NULL);
INSERT INTO effect (name) VALUES
    ('sent');

CREATE TABLE handled_request (name VARCHAR(40) NOT NULL, idempotency_key VARCHAR(80) NOT NULL);
INSERT INTO handled_request (name, idempotency_key) VALUES
    ('push-sent', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929'),
    ('push-hangs', '7fae68d3-ab4e-8684-a8ef-183c77ad87e2'),
    ('call-hangs', '237a6ec9-2398-8a65-bb9f-796591905166');

CREATE TABLE log_event (id VARCHAR(40) PRIMARY KEY, aggregatetype VARCHAR(40) NOT NULL, aggregateid VARCHAR(40),
    type VARCHAR(40) NOT NULL, payload TEXT, headers TEXT, occurred_at TEXT NOT NULL);

CREATE TABLE log_reference (event_id VARCHAR(40) PRIMARY KEY, FOREIGN KEY (event_id) REFERENCES log_event (id));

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
    consign_delay BIGINT NULL,
    UNIQUE ("event_id")
);
CREATE INDEX "idx_pending" ON "outbox_event" ("status", "available_at", "event_id");
INSERT INTO outbox_event (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'dead-delivery', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:37.096000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:37.096000', '2027-01-05 06:43:37.185000', NULL),
    (2, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:37.331000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:37.331000', '2027-01-05 06:43:37.354000', NULL),
    (3, 'conflict', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-05 06:43:37.515000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:37.515000', '2027-01-05 06:43:37.628000', NULL),
    (4, 'parked', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:37.743000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:37.743000', '2027-01-05 06:43:37.794000', NULL),
    (5, 'dead', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', 1, '2027-01-05 06:43:37.863000', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-05 06:43:37.863000', NULL, NULL),
    (6, 'push-sent', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:37.983000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:37.983000', '2027-01-05 06:43:38.043000', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENT', 1, '2027-01-05 06:43:38.146000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:38.146000', '2027-01-05 06:43:38.222000', NULL),
    (8, 'push-rejected', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:38.331000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:38.331000', '2027-01-05 06:43:38.383000', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'DEAD', 1, '2027-01-05 06:43:38.473000', NULL, NULL, 'dead', 'the provider answered 402', '2027-01-05 06:43:38.473000', NULL, NULL),
    (10, 'push-fails', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:38.671000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:38.671000', '2027-01-05 06:43:38.722000', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 07:43:38.909000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2027-01-05 06:43:38.798000', NULL, 0),
    (12, 'push-hangs', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:38.891000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:38.891000', '2027-01-05 06:43:38.978000', NULL),
    (13, '7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENDING', 1, '2027-01-05 06:43:39.125000', 'dcbe86b6379ae45af5583ae073a7c680', '2027-01-05 07:43:39.141000', NULL, NULL, '2027-01-05 06:43:39.125000', NULL, NULL),
    (14, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:39.284000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:39.284000', '2027-01-05 06:43:39.324000', NULL),
    (15, 'push-new', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:39.405000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:39.405000', '2027-01-05 06:43:39.491000', NULL),
    (16, 'call-hangs', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:39.530000', 'd9b7fd3e0657a7986c97bb8aa72e5cb4', '2027-01-05 07:43:39.567000', NULL, NULL, '2027-01-05 06:43:39.530000', NULL, NULL),
    (17, 'new', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:43:39.680000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:39.680000', NULL, NULL),
    (18, '267ecbb1-0a28-8e8f-aed3-9e53a4372502', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 06:43:39.844000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:39.844000', NULL, NULL);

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
    (1, 'dead-delivery', 'edb1fe44d840532616512a8c9077eafb', 'relay', '2027-01-05 06:43:37.167000', '2027-01-05 06:43:37.184000', 'confirmed', NULL),
    (2, 'sent', '2bd97cb2966c2736d4bfae993743a57b', 'relay', '2027-01-05 06:43:37.346000', '2027-01-05 06:43:37.354000', 'confirmed', NULL),
    (3, 'conflict', 'e6b5bb019542f1936c7896f36766fbf0', 'relay', '2027-01-05 06:43:37.618000', '2027-01-05 06:43:37.628000', 'confirmed', NULL),
    (4, 'parked', '433b631f6702a2bd103b326eca1e0e30', 'relay', '2027-01-05 06:43:37.786000', '2027-01-05 06:43:37.794000', 'confirmed', NULL),
    (5, 'dead', '61daf35fe610d393258bcac3cec0c95b', 'relay', '2027-01-05 06:43:37.871000', '2027-01-05 06:43:37.876000', 'dead', 'headers: an array instead of an object'),
    (6, 'push-sent', '72ce31c972105f25c7705c4a5aab36ff', 'relay', '2027-01-05 06:43:38.038000', '2027-01-05 06:43:38.043000', 'confirmed', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '75ce65959a0e0538555547b4e443d411', 'relay', '2027-01-05 06:43:38.206000', '2027-01-05 06:43:38.221000', 'confirmed', NULL),
    (8, 'push-rejected', 'dde04fe15640e91e0a8bb37decf0c5c2', 'relay', '2027-01-05 06:43:38.379000', '2027-01-05 06:43:38.383000', 'confirmed', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'a28a5d8f7c9c088037d1c6b03a24ed48', 'relay', '2027-01-05 06:43:38.544000', '2027-01-05 06:43:38.560000', 'dead', 'the provider answered 402'),
    (10, 'push-fails', '515685d67589d5fc9ec792a48276b20d', 'relay', '2027-01-05 06:43:38.715000', '2027-01-05 06:43:38.722000', 'confirmed', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', '3772a38d71e7b7db99eb9383436262a8', 'relay', '2027-01-05 06:43:38.800000', '2027-01-05 06:43:38.808000', 'released', 'unknown: the provider answered 500'),
    (12, 'push-hangs', '0eba25bdb7fe3bda56ad8ecd77259662', 'relay', '2027-01-05 06:43:38.966000', '2027-01-05 06:43:38.977000', 'confirmed', NULL),
    (13, 'queued', '3321c86768e7d0f120f92235a758c252', 'relay', '2027-01-05 06:43:39.312000', '2027-01-05 06:43:39.324000', 'confirmed', NULL),
    (14, 'push-new', 'ae6cbba2a7d2a0109befad99034f634f', 'relay', '2027-01-05 06:43:39.479000', '2027-01-05 06:43:39.491000', 'confirmed', NULL);

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-05 06:43:39.738000', 'operator', 'pause', 'consumer points', NULL);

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

CREATE TABLE "consign_pause" (
    "subject" VARCHAR(255) NOT NULL,
    "paused_at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "note" VARCHAR(1024) NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_pause (subject, paused_at, actor, note) VALUES
    ('consumer points', '2027-01-05 06:43:39.738000', 'operator', NULL);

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
    "digest" VARCHAR(64) NULL,
    PRIMARY KEY ("event_id", "outbox")
);
CREATE UNIQUE INDEX "consign_effect_doubt_id" ON "consign_effect_doubt" ("event_id");
INSERT INTO consign_effect_doubt (event_id, outbox, destination, effect_key, token, doubtful_since, quiet_since, outcome, learnt_by, status, reference, request_id, body, body_cut, follow_up, second_reference, digest) VALUES
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '39a2bc67be7e4560da40af5ba62343f7', '2027-01-05 06:43:38.802000', '2027-01-05 06:43:38.806000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'outbox_event', 'billing', NULL, '125b0f1a254c09d00dd504947407aeb0', '2027-01-05 06:43:39.146000', '2027-01-05 06:53:39.146000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'dc7f5a1eb737a666fa7d31b7b3a70b1a5364ca2d28d0579c272aab7793096595'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'c88280895673087b653e8619f5a6bcce', '2027-01-05 06:43:39.571000', '2027-01-05 06:53:39.571000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851');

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
    "digest" VARCHAR(64) NULL,
    PRIMARY KEY ("event_id", "outbox")
);
CREATE INDEX "consign_effect_result_outbox" ON "consign_effect_result" ("outbox", "doubled", "answered_at");
INSERT INTO consign_effect_result (event_id, outbox, destination, effect_key, outcome, learnt_by, status, reference, request_id, body, body_cut, follow_up, second_reference, doubled, first_left_at, answered_at, digest) VALUES
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:38.213000', '2027-01-05 06:43:38.222000', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:38.561000', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89');

CREATE TABLE "consumed_operation" (
    "consumer_name" VARCHAR(64) NOT NULL,
    "business_key" VARCHAR(128) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "fingerprint" CHAR(64) NULL,
    "aggregate_version" BIGINT NULL,
    "comparison_version" INT NULL,
    "applied_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')), "amount"
    BIGINT NULL,
    PRIMARY KEY ("consumer_name", "business_key")
);
INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, aggregate_version, comparison_version, applied_at, amount) VALUES
    ('points', 'sent', 'sent', NULL, NULL, 1, '2027-01-05 06:43:37.390000', 10),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:38.143000', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:38.473000', NULL),
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:38.797000', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:39.124000', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:39.843000', NULL);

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
INSERT INTO consign_conflict (id, consumer_name, business_key, content_digest, event_id, existing_event_id, comparison, existing, message_id, message_type, source, headers, payload_bytes, existing_payload_bytes, count, first_seen_at, last_seen_at, resolved_at, resolution, payload, existing_payload) VALUES
    (1, 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:time":"2027-01-05T06:43:37.515000Z"}', 49, 49, 1, '2027-01-05 06:43:37.663000', '2027-01-05 06:43:37.663000', NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB));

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
INSERT INTO consign_dead_delivery (id, consumer_name, content_digest, business_key, message_id, message_type, source, reason, attempts, headers, payload_bytes, count, first_seen_at, last_seen_at, resolved_at, resolution, payload) VALUES
    (1, 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', 2, '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-05T06:43:37.096000Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","tenant":"7"}', 60, 1, '2027-01-05 06:43:37.410000', '2027-01-05 06:43:37.410000', NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB));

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
INSERT INTO consign_parked_delivery (id, consumer_name, content_digest, business_key, message_id, message_type, source, headers, reason, detail, attempts, aggregate, version, due_at, lease_token, locked_until, parked_at, payload) VALUES
    (2, 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"tenant":"7","consign-aggregate-id":"parked","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:43:37.743000Z"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, NULL, NULL, '2027-01-05 06:43:38.764000', NULL, NULL, '2027-01-05 06:43:37.815000', CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));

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

CREATE TABLE "consign_history" (
    "step_micros" INTEGER NOT NULL,
    "slot" INTEGER NOT NULL,
    "began_micros" INTEGER NOT NULL,
    "published" INTEGER NOT NULL,
    "publish_failed" INTEGER NOT NULL,
    "publish_millis" INTEGER NOT NULL,
    "publish_timed" INTEGER NOT NULL,
    "applied" INTEGER NOT NULL,
    "apply_failed" INTEGER NOT NULL,
    "apply_millis" INTEGER NOT NULL,
    "apply_timed" INTEGER NOT NULL,
    "dead" INTEGER NOT NULL,
    "waiting" INTEGER NULL,
    "queued" INTEGER NULL,
    PRIMARY KEY ("step_micros", "slot")
);
INSERT INTO consign_history (step_micros, slot, began_micros, published, publish_failed, publish_millis, publish_timed, applied, apply_failed, apply_millis, apply_timed, dead, waiting, queued) VALUES
    (10000000, 2610000000, 1799131410000000, 0, 0, 0, 0, 5, 3, 739, 5, 1, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 5, 3, 739, 5, 1, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 5, 3, 739, 5, 1, NULL, NULL);
