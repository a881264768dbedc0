-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799475060

CREATE TABLE effect (name VARCHAR(40) NOT NULL);

CREATE TABLE handled_request (name VARCHAR(40) NOT NULL, idempotency_key VARCHAR(80) NOT NULL);
INSERT INTO handled_request (name, idempotency_key) VALUES
    ('a2-sent', 'f508eea8-bb77-83b5-bb8c-82576b2a87ba'),
    ('c2-sent', 'a82910ef-f223-882a-9cfc-17334b19769e'),
    ('e1-hangs', '4d39a11a-7bac-8264-9506-19f1a0ea2c50');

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
CREATE INDEX "idx_aggregate" ON "outbox_event" ("aggregate_id", "status", "sequence", "aggregate_type");
INSERT INTO outbox_event (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'a1-rejected', NULL, 'a', NULL, 'Billed', NULL, '{"name": "a1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-09 06:10:56.907000', '00000000000000000000000000000001', NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:10:56.907000', NULL, 0),
    (2, 'a2-sent', NULL, 'a', NULL, 'Billed', NULL, '{"name": "a2-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:10:57.391000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:10:57.391000', '2027-01-09 06:10:57.635000', NULL),
    (3, 'b1-rejected', NULL, 'b', NULL, 'Billed', NULL, '{"name": "b1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-09 06:10:57.723000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:10:57.723000', NULL, 0),
    (4, 'b2-blocked', NULL, 'b', NULL, 'Billed', NULL, '{"name": "b2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:11:29.597000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:10:57.723000', NULL, 0),
    (5, 'c1-scheduled', NULL, 'c', NULL, 'Billed', NULL, '{"name": "c1-scheduled", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 07:10:58.005000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:58.005000', NULL, NULL),
    (6, 'c2-sent', NULL, 'c', NULL, 'Billed', NULL, '{"name": "c2-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:10:58.005000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:10:58.005000', '2027-01-09 06:10:58.093000', NULL),
    (7, 'd1-fails', NULL, 'd', NULL, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:10:58.394000', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:10:58.164000', NULL, 0),
    (8, 'd2-postponed', NULL, 'd', NULL, 'Billed', NULL, '{"name": "d2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 07:13:37.694000', NULL, '2027-01-09 07:13:37.694000', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:10:58.164000', NULL, 0),
    (9, 'd3-postponed', NULL, 'd', NULL, 'Billed', NULL, '{"name": "d3-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 07:13:37.694000', NULL, '2027-01-09 07:13:37.694000', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:10:58.164000', NULL, 0),
    (10, 'e1-hangs', NULL, 'e', NULL, 'Billed', NULL, '{"name": "e1-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-09 06:10:59.704000', '75a292354c25ccce6e668f9c3d5cf271', '2027-01-09 06:11:29.805000', NULL, NULL, '2027-01-09 06:10:59.704000', NULL, NULL),
    (11, 'e2-blocked', NULL, 'e', NULL, 'Billed', NULL, '{"name": "e2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-09 06:10:59.704000', '75a292354c25ccce6e668f9c3d5cf271', '2027-01-09 06:11:29.805000', NULL, NULL, '2027-01-09 06:10:59.704000', NULL, NULL),
    (12, 'a3-new', NULL, 'a', NULL, 'Billed', NULL, '{"name": "a3-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:10:59.979000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:59.979000', NULL, NULL),
    (13, 'b3-blocked', NULL, 'b', NULL, 'Billed', NULL, '{"name": "b3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:10:59.980000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:59.980000', NULL, NULL),
    (14, 'c3-new', NULL, 'c', NULL, 'Billed', NULL, '{"name": "c3-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:10:59.980000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:59.980000', NULL, NULL),
    (15, 'd4-new', NULL, 'd', NULL, 'Billed', NULL, '{"name": "d4-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:10:59.980000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:59.980000', NULL, NULL),
    (16, 'e3-new', NULL, 'e', NULL, 'Billed', NULL, '{"name": "e3-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:10:59.980000', NULL, NULL, NULL, NULL, '2027-01-09 06:10:59.980000', NULL, NULL);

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
    (1, 'a1-rejected', '117f83d13e531d366761c34cf024ad4b', 'relay', '2027-01-09 06:10:57.048000', '2027-01-09 06:10:57.123000', 'retry', 'the handler failed with status 422'),
    (2, 'a1-rejected', 'e568851f01b8327d7765e9393b75cf49', 'relay', '2027-01-09 06:10:57.239000', '2027-01-09 06:10:57.264000', 'dead', 'the handler failed with status 422'),
    (3, 'a2-sent', '8310b4673fc864ac70bce93a454bc200', 'relay', '2027-01-09 06:10:57.614000', '2027-01-09 06:10:57.634000', 'confirmed', NULL),
    (4, 'b1-rejected', 'ea5ba0b94cab1f520e59e652c6ad2202', 'relay', '2027-01-09 06:10:57.802000', '2027-01-09 06:10:57.830000', 'retry', 'the handler failed with status 422'),
    (5, 'b1-rejected', '059e822f3c4415b3b4da2bd7cecc691e', 'relay', '2027-01-09 06:10:57.896000', '2027-01-09 06:10:57.925000', 'dead', 'the handler failed with status 422'),
    (6, 'c2-sent', 'd880ff5d07e34c1bc36d6957617b324e', 'relay', '2027-01-09 06:10:58.080000', '2027-01-09 06:10:58.092000', 'confirmed', NULL),
    (7, 'd1-fails', '5a29bd4d5be933c4c4f39dd10f4af3cf', 'relay', '2027-01-09 06:10:58.266000', '2027-01-09 06:10:58.293000', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)');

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
    ('d1-fails', 'outbox_event', 'billing', NULL, 'd2a596366d92ef1f0ec02339d1faaf97', '2027-01-09 06:10:58.281000', '2027-01-09 06:10:58.286000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd20e5460aafd91da54a60cdb244197b8767823517ea2a3110b4a4a3194afe335');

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
    ('a1-rejected', 'outbox_event', 'billing', '645daa47-4de4-8ea6-b695-6cd8125bd1c6', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:10:57.268000', '2027-01-09 06:10:57.268000', '9049ab14d0bf08be9d87f32eff1f4de12755b4bd9e52a6f0ccc68fdf1649cc62'),
    ('a2-sent', 'outbox_event', 'billing', 'f508eea8-bb77-83b5-bb8c-82576b2a87ba', 'confirmed', 'answer', 204, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:10:57.639000', '2027-01-09 06:10:57.639000', '30aae733392aaae24198b8c31726393256e6067bafde5305e0babf87d0b718ea'),
    ('b1-rejected', 'outbox_event', 'billing', 'bb449165-3112-891d-b40a-83b5ab5f4ac2', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:10:57.931000', '2027-01-09 06:10:57.931000', '2f1bfc875dcb40accd639f366c26884424e38ca48baa267a1a64791969c57c6f'),
    ('c2-sent', 'outbox_event', 'billing', 'a82910ef-f223-882a-9cfc-17334b19769e', 'confirmed', 'answer', 204, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:10:58.096000', '2027-01-09 06:10:58.096000', '1ad3940553d4e9e321d8dbb34e76f07e3e69331d6f4e2ca662da3a8a39b1631e');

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
CREATE INDEX "idx_push" ON "consumed_operation" ("event_id", "consumer_name");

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

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('verification billing', '6c737912-e589-4cfc-9ea4-9f55129891eb', '2027-04-09 06:10:57.111000', 'state {"verification":{"since":{"secs":1799475056,"nanos":959000000},"ledgers":{"\"outbox\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799475057,"nanos":31000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799475056,"nanos":959000000},"end":{"secs":1799475057,"nanos":31000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":4083082828796186316,"checked_at":{"secs":1799475057,"nanos":31000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5685156015113832775,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":4083082828796186316}'),
    ('consumers', '2a829a84-fd73-447d-b145-244bdbda5f33', '2057-01-01 06:10:56.981000', 'state {"consumers":[],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"outbox_event":{"name":"outbox","rename":null}}}'),
    ('destinations', '7fc1e0a1-dfe5-4d40-93de-bd12aed74e64', '2057-01-01 06:10:56.992000', 'state {"tables":[{"table":"outbox_event","inbox":"billing","push_consumers":["billing"],"targets":[{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:37783"}]}]}'),
    ('verifier billing', 'e3b2c786-d404-4615-b40c-c57baeb8ab34', '2027-01-09 06:12:27.018000', ''),
    ('ordered outbox_event', 'relay', '2058-09-17 07:57:37.608000', '');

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
    (10000000, 650000000, 1799475050000000, 0, 2, 0, 0, 0, 2, 0, 0, 1, NULL, NULL),
    (300000000, 22200000000, 1799475000000000, 0, 2, 0, 0, 0, 2, 0, 0, 1, NULL, NULL),
    (3600000000, 194400000000, 1799474400000000, 0, 2, 0, 0, 0, 2, 0, 0, 1, NULL, NULL);
