-- Written by `cargo xtask dump` with release cc7fe28f. Do not edit.
-- Unix time: 1799131432

CREATE TABLE account (id VARCHAR(40) PRIMARY KEY);
INSERT INTO account (id) VALUES
    ('open');

CREATE TABLE effect (name VARCHAR(40) NOT NULL);
INSERT INTO effect (name) VALUES
    ('a1-sent');

CREATE TABLE handled_request (name VARCHAR(40) NOT NULL, idempotency_key VARCHAR(80) NOT NULL);
INSERT INTO handled_request (name, idempotency_key) VALUES
    ('e1-sent', '607e8f74-977a-87e2-b235-09d6e1eb9fc6'),
    ('e2-hangs', '05826802-f6ea-8876-ae4d-5888bccba838');

CREATE TABLE "eu_event" (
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
CREATE INDEX "eu_event_pending" ON "eu_event" ("status", "available_at", "event_id");
CREATE INDEX "eu_event_aggregate" ON "eu_event" ("aggregate_id", "status", "sequence", "aggregate_type");
INSERT INTO eu_event (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'a1-sent', NULL, 'a', 1, 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:51.407000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:51.407000', '2027-01-05 06:43:51.455000', NULL),
    (2, 'd1-fails', NULL, 'd', 1, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:52.093000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:43:51.953000', NULL, 0),
    (3, 'd2-blocked', NULL, 'd', 1, 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:52.092000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:43:51.953000', NULL, 0),
    (4, 'a2-new', NULL, 'a', 2, 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:43:52.236000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:52.236000', NULL, NULL);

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
    (1, 'a1-sent', '601922a900766f3906217a430a3b245b', 'relay', '2027-01-05 06:43:51.450000', '2027-01-05 06:43:51.455000', 'confirmed', NULL),
    (2, 'b1-parked', 'f7ec8082e6d871f19fc9adef00acde68', 'relay', '2027-01-05 06:43:51.598000', '2027-01-05 06:43:51.602000', 'confirmed', NULL),
    (3, 'b2-early', 'f7ec8082e6d871f19fc9adef00acde68', 'relay', '2027-01-05 06:43:51.598000', '2027-01-05 06:43:51.604000', 'confirmed', NULL),
    (4, 'c1-rejected', 'ef20a73d04c5946a97278763fdb3c7f7', 'relay', '2027-01-05 06:43:51.766000', '2027-01-05 06:43:51.774000', 'retry', 'the handler failed with status 422'),
    (5, 'c1-rejected', 'a37294ad1107fd6f24be50089f51f68a', 'relay', '2027-01-05 06:43:51.851000', '2027-01-05 06:43:51.857000', 'dead', 'the handler failed with status 422'),
    (6, 'd1-fails', 'a3656925967ebc831b3d6d0ece8ae1c5', 'relay', '2027-01-05 06:43:51.986000', '2027-01-05 06:43:51.993000', 'released', 'the handler failed with status 500'),
    (7, 'e1-sent', '2ccf7ad54cf6792454ae85364cd27f94', 'relay', '2027-01-05 06:43:52.111000', '2027-01-05 06:43:52.116000', 'confirmed', NULL);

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

CREATE TABLE "consign_pause" (
    "subject" VARCHAR(255) NOT NULL,
    "paused_at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "note" VARCHAR(1024) NULL,
    PRIMARY KEY ("subject")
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
    "digest" VARCHAR(64) NULL,
    PRIMARY KEY ("event_id", "outbox")
);
CREATE UNIQUE INDEX "consign_effect_doubt_id" ON "consign_effect_doubt" ("event_id");
INSERT INTO consign_effect_doubt (event_id, outbox, destination, effect_key, token, doubtful_since, quiet_since, outcome, learnt_by, status, reference, request_id, body, body_cut, follow_up, second_reference, digest) VALUES
    ('d1-fails', 'eu_event', 'billing', NULL, '119b6a6552bc46d7512bc92b0a5f42a1', '2027-01-05 06:43:51.989000', '2027-01-05 06:43:51.991000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('e2-hangs', 'us_event', 'billing', NULL, '396984c22b39278f4379bacdd365953e', '2027-01-05 06:43:52.119000', '2027-01-05 06:53:52.119000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7d51ec5390724fae203c6b335dff6c779009d9a78d6327b33e377609bbf69c60');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:51.858000', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:52.115000', '2027-01-05 06:43:52.118000', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

CREATE TABLE "us_event" (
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
CREATE INDEX "us_event_pending" ON "us_event" ("status", "available_at", "event_id");
CREATE INDEX "us_event_aggregate" ON "us_event" ("aggregate_id", "status", "sequence", "aggregate_type");
INSERT INTO us_event (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'b1-parked', NULL, 'b', 1, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:51.520000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:51.520000', '2027-01-05 06:43:51.602000', NULL),
    (2, 'b2-early', NULL, 'b', 2, 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:51.520000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:51.520000', '2027-01-05 06:43:51.604000', NULL),
    (3, 'c1-rejected', NULL, 'c', 1, 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-05 06:43:51.734000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:43:51.734000', NULL, 0),
    (4, 'c2-blocked', NULL, 'c', 1, 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:51.875000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:43:51.734000', NULL, 0),
    (5, 'e1-sent', NULL, 'e', 1, 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:52.064000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:52.064000', '2027-01-05 06:43:52.117000', NULL),
    (6, 'e2-hangs', NULL, 'e', 1, 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:52.064000', '2ccf7ad54cf6792454ae85364cd27f94', '2027-01-05 07:43:52.111000', NULL, NULL, '2027-01-05 06:43:52.064000', NULL, NULL),
    (7, 'e3-blocked', NULL, 'e', 1, 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:52.064000', '2ccf7ad54cf6792454ae85364cd27f94', '2027-01-05 07:43:52.111000', NULL, NULL, '2027-01-05 06:43:52.064000', NULL, NULL);

CREATE TABLE "consumed_operation" (
    "consumer_name" VARCHAR(64) NOT NULL,
    "business_key" VARCHAR(128) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "fingerprint" CHAR(64) NULL,
    "aggregate_version" BIGINT NULL,
    "comparison_version" INT NULL,
    "applied_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    PRIMARY KEY ("consumer_name", "business_key")
);
INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, aggregate_version, comparison_version, applied_at) VALUES
    ('points', 'eu:a1-sent', 'a1-sent', NULL, 1, 1, '2027-01-05 06:43:51.474000');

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

CREATE TABLE "consign_progress" (
    "consumer_name" VARCHAR(128) NOT NULL,
    "aggregate" VARCHAR(255) NOT NULL,
    "version" BIGINT NULL,
    "state" VARCHAR(64) NULL,
    "updated_at" TEXT NOT NULL,
    PRIMARY KEY ("consumer_name", "aggregate")
);
INSERT INTO consign_progress (consumer_name, aggregate, version, state, updated_at) VALUES
    ('points', 'tenant:eu', 1, NULL, '2027-01-05 06:43:51.475000');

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
    (1, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"tenant":"7","consign-outbox":"us","consign-aggregate-id":"b","consign-aggregate-version":"1","cloudEvents:specversion":"1.0","cloudEvents:id":"b1-parked","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:43:51.520000Z"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'tenant:us', 1, '2027-01-05 06:44:33.111000', NULL, NULL, '2027-01-05 06:43:51.637000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (2, 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"tenant":"7","consign-outbox":"us","consign-aggregate-id":"b","consign-aggregate-version":"2","cloudEvents:specversion":"1.0","cloudEvents:id":"b2-early","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:43:51.520000Z"}', 'GAP', 'version 2 of tenant:us came before version 1', 0, 'tenant:us', 2, '2027-01-06 06:43:51.638000', NULL, NULL, '2027-01-05 06:43:51.638000', CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB));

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
    (10000000, 2630000000, 1799131430000000, 0, 0, 0, 0, 1, 2, 69, 1, 0, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 2, 69, 1, 0, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 2, 69, 1, 0, NULL, NULL);
