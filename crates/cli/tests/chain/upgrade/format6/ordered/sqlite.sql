-- Written by `cargo xtask dump` with release 82b45280. Do not edit.
-- Unix time: 1799131437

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
    (1, 'a1-sent', NULL, 'a', 1, 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:56.250000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:56.250000', '2027-01-05 06:43:56.298000', NULL),
    (2, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:56.475000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:56.475000', '2027-01-05 06:43:56.550000', NULL),
    (3, 'f1-delayed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f1-delayed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:33:56.584000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:56.584000', NULL, NULL),
    (4, 'f2-postponed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:40:15.911000', NULL, '2027-01-05 08:40:15.911000', NULL, NULL, '2027-01-05 06:43:56.584000', NULL, 0),
    (5, 'd1-fails', NULL, 'd', 1, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:57.043000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:43:56.906000', NULL, 0),
    (6, 'd2-blocked', NULL, 'd', 1, 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:26.943000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:43:56.906000', NULL, 0),
    (7, 'a2-new', NULL, 'a', 2, 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:43:57.183000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:57.183000', NULL, NULL);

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
    (1, 'a1-sent', '8c6756f573e2349fe873df75eb321e97', 'relay', '2027-01-05 06:43:56.287000', '2027-01-05 06:43:56.297000', 'confirmed', NULL),
    (2, 'b1-parked', '53169cbbee530ed39052bf726d45bce1', 'relay', '2027-01-05 06:43:56.380000', '2027-01-05 06:43:56.382000', 'confirmed', NULL),
    (3, 'b2-early', '53169cbbee530ed39052bf726d45bce1', 'relay', '2027-01-05 06:43:56.380000', '2027-01-05 06:43:56.384000', 'confirmed', NULL),
    (4, 'twin', 'ed4d8cb6919159a3849da8da0ff06f09', 'relay', '2027-01-05 06:43:56.546000', '2027-01-05 06:43:56.549000', 'confirmed', NULL),
    (5, 'twin', '6ebf0817a2789c6328b6dab47603dbdb', 'relay', '2027-01-05 06:43:56.547000', '2027-01-05 06:43:56.550000', 'confirmed', NULL),
    (6, 'c1-rejected', 'f7aa95eb688a4c9d4beb537487fb4e11', 'relay', '2027-01-05 06:43:56.710000', '2027-01-05 06:43:56.717000', 'retry', 'the handler failed with status 422'),
    (7, 'c1-rejected', '4dd0234adcc43ad72bdc174c475b65eb', 'relay', '2027-01-05 06:43:56.875000', '2027-01-05 06:43:56.880000', 'dead', 'the handler failed with status 422'),
    (8, 'd1-fails', '3c17e310112bdfc381912e8b9debcc7e', 'relay', '2027-01-05 06:43:56.937000', '2027-01-05 06:43:56.943000', 'released', 'the handler failed with status 500'),
    (9, 'e1-sent', '87762010dccf18d52ad6acc17649abdd', 'relay', '2027-01-05 06:43:57.041000', '2027-01-05 06:43:57.047000', 'confirmed', NULL);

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
    ('d1-fails', 'eu_event', 'billing', NULL, '91b9b9eb146d3ca4ffde48f5f07dcc22', '2027-01-05 06:43:56.940000', '2027-01-05 06:43:56.942000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('e2-hangs', 'us_event', 'billing', NULL, '82509e2c40a0443af186dee717c88f84', '2027-01-05 06:43:57.050000', '2027-01-05 06:53:57.050000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7d51ec5390724fae203c6b335dff6c779009d9a78d6327b33e377609bbf69c60');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:56.882000', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:57.044000', '2027-01-05 06:43:57.048000', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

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
    (1, 'b1-parked', NULL, 'b', 1, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:56.367000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:56.367000', '2027-01-05 06:43:56.383000', NULL),
    (2, 'b2-early', NULL, 'b', 2, 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:56.367000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:56.367000', '2027-01-05 06:43:56.384000', NULL),
    (3, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:56.477000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:56.477000', '2027-01-05 06:43:56.549000', NULL),
    (4, 'c1-rejected', NULL, 'c', 1, 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-05 06:43:56.691000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:43:56.691000', NULL, 0),
    (5, 'c2-blocked', NULL, 'c', 1, 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:26.718000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:43:56.691000', NULL, 0),
    (6, 'e1-sent', NULL, 'e', 1, 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:57.014000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:57.014000', '2027-01-05 06:43:57.047000', NULL),
    (7, 'e2-hangs', NULL, 'e', 1, 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:57.014000', '87762010dccf18d52ad6acc17649abdd', '2027-01-05 07:43:57.041000', NULL, NULL, '2027-01-05 06:43:57.014000', NULL, NULL),
    (8, 'e3-blocked', NULL, 'e', 1, 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:57.014000', '87762010dccf18d52ad6acc17649abdd', '2027-01-05 07:43:57.041000', NULL, NULL, '2027-01-05 06:43:57.014000', NULL, NULL);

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
    ('points', 'eu:a1-sent', 'a1-sent', NULL, 1, 1, '2027-01-05 06:43:56.324000');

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
    ('points', 'tenant:eu', 1, NULL, '2027-01-05 06:43:56.325000');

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
    (1, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:43:56.367000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'tenant:us', 1, '2027-01-05 06:44:42.657000', NULL, NULL, '2027-01-05 06:43:56.401000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (2, 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:43:56.367000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 2 of tenant:us came before version 1', 0, 'tenant:us', 2, '2027-01-06 06:43:56.403000', NULL, NULL, '2027-01-05 06:43:56.403000', CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB)),
    (3, 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:43:56.477000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 3 of tenant:us came before version 1', 0, 'tenant:us', 3, '2027-01-06 06:43:56.559000', NULL, NULL, '2027-01-05 06:43:56.559000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'points', 'aaa161e91969c83f9bc317c0b6e55683e19586851a5348b8e4c34f1bb5098e9e', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:43:56.475000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', 'GAP', 'version 3 of tenant:eu came before version 2', 0, 'tenant:eu', 3, '2027-01-06 06:43:56.560000', NULL, NULL, '2027-01-05 06:43:56.560000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '94a6aea2-5c07-4166-84a3-ffdb2149cbf7', '2056-12-28 06:43:56.265000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}"}],"changes":[],"replaced_names":[]}'),
    ('verifier points', 'a614bea2-a3ee-412f-af1a-861334f48f22', '2027-01-05 06:45:26.275000', ''),
    ('verifier billing', 'a614bea2-a3ee-412f-af1a-861334f48f22', '2027-01-05 06:45:26.283000', ''),
    ('verification points', '471572e8-da0e-44c3-83b6-5b064428a4a3', '2027-01-12 06:43:56.302000', 'state {"verification":{"since":{"secs":1799131436,"nanos":281000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:43:56.250000","event_id":"a1-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799131436,"nanos":281000000},"sent_before":{"secs":1799131436,"nanos":301910673},"checked_at":{"secs":1799131436,"nanos":281000000}}],"caught_up_at":{"secs":1799131436,"nanos":281000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131436,"nanos":281000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[]},"routing":13880018692796701427,"checked_at":{"secs":1799131436,"nanos":281000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null}'),
    ('verification billing', '18ddd57b-2415-4035-a0f8-bd687e702ee8', '2027-01-12 06:43:56.303000', 'state {"verification":{"since":{"secs":1799131436,"nanos":284000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:43:56.250000","event_id":"a1-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799131436,"nanos":284000000},"sent_before":{"secs":1799131436,"nanos":301252170},"checked_at":{"secs":1799131436,"nanos":284000000}}],"caught_up_at":{"secs":1799131436,"nanos":284000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131436,"nanos":284000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[]},"routing":13880018692796701427,"checked_at":{"secs":1799131436,"nanos":284000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":"consumed_operation has no record of this consumer under the name \"billing:pushed\": check that it is running, or set `applied` to the database and table of its records","has_failed":false,"advice":null,"accepted_until":null}');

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
    (10000000, 2630000000, 1799131430000000, 0, 0, 0, 0, 1, 4, 76, 1, 0, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 4, 76, 1, 0, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 4, 76, 1, 0, NULL, NULL);
