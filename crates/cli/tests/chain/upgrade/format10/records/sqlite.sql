-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474925

CREATE TABLE effect (name VARCHAR(40) NOT NULL);
INSERT INTO effect (name) VALUES
    ('sent'),
    ('unmarked'),
    ('verified');

CREATE TABLE handled_request (name VARCHAR(40) NOT NULL, idempotency_key VARCHAR(80) NOT NULL);

CREATE TABLE log_event (id VARCHAR(40) PRIMARY KEY, aggregatetype VARCHAR(40) NOT NULL, aggregateid VARCHAR(40),
    type VARCHAR(40) NOT NULL, payload TEXT);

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
    (1, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:08:34.310000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:08:34.310000', '2027-01-09 06:08:34.626000', NULL),
    (2, 'unmarked', NULL, 'unmarked', NULL, 'Paid', NULL, '{"name": "unmarked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:08:34.310000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:08:34.310000', '2027-01-09 06:08:34.626000', NULL),
    (3, 'call-fails', NULL, NULL, NULL, 'Shipped', NULL, '{"name": "call-fails"}', NULL, 'carrier', NULL, 'DISCARDED', 2, '2027-01-09 06:08:36.623000', NULL, NULL, 'discarded', 'may have been done at 2027-01-09 06:08:34 UTC, and a retry could perform it twice: ask the provider, then run `consign dead resolve ID --done REFERENCE`, or with --declined, or `consign dead requeue ID --new-effect`', '2027-01-09 06:08:34.708000', NULL, 0),
    (4, 'old', NULL, NULL, NULL, 'Noted', NULL, NULL, NULL, NULL, NULL, 'SENT', 0, '2026-12-30 06:08:37.665000', NULL, NULL, NULL, NULL, '2026-12-30 06:08:37.665000', '2026-12-30 06:08:37.665000', NULL),
    (5, 'lost', NULL, 'lost', NULL, 'Paid', NULL, '{"name": "lost", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:08:40.167000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:08:40.167000', '2027-01-09 06:08:40.216000', NULL),
    (6, 'verified', NULL, 'verified', NULL, 'Paid', NULL, '{"name": "verified", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:08:41.122000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:08:41.122000', '2027-01-09 06:08:41.184000', NULL),
    (7, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:08:44.198000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:08:44.198000', '2027-01-09 06:08:44.246000', NULL);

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
    (1, 'sent', '557f7109bc8c8832f759a67403d0c5d2', 'relay', '2027-01-09 06:08:34.553000', '2027-01-09 06:08:34.623000', 'confirmed', NULL),
    (2, 'unmarked', '557f7109bc8c8832f759a67403d0c5d2', 'relay', '2027-01-09 06:08:34.553000', '2027-01-09 06:08:34.623000', 'confirmed', NULL),
    (3, 'call-fails', '7d6bab974dd72cab05f17d9aeca18d04', 'relay', '2027-01-09 06:08:34.767000', '2027-01-09 06:08:34.797000', 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)'),
    (4, 'call-fails', 'fa6d7da4037aefe05307d726e458e81d', 'relay', '2027-01-09 06:08:36.633000', '2027-01-09 06:08:36.694000', 'dead', 'may have been done at 2027-01-09 06:08:34 UTC, and a retry could perform it twice: ask the provider, then run `consign dead resolve ID --done REFERENCE`, or with --declined, or `consign dead requeue ID --new-effect`'),
    (5, 'lost', '75fd4fd30c0af6524589174f6a6dd5a2', 'relay', '2027-01-09 06:08:40.201000', '2027-01-09 06:08:40.215000', 'confirmed', NULL),
    (6, 'verified', '51e090c39524292b9b3e4adf6a70f032', 'relay', '2027-01-09 06:08:41.158000', '2027-01-09 06:08:41.180000', 'confirmed', NULL),
    (7, 'queued', '5726393d44ed24d6825bffee0e4a08fd', 'relay', '2027-01-09 06:08:44.226000', '2027-01-09 06:08:44.244000', 'confirmed', NULL);

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-09 06:08:34.097000', 'operator', 'adopt_publish', 'log_event', NULL),
    (2, '2027-01-09 06:08:37.019000', 'operator', 'event_resolve', 'call-fails', NULL);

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
    ('call-fails', 'outbox_event', 'carrier', '5c2e2ab9-803a-869a-95a3-b9d04d3f16ce', 'rejected', 'person', NULL, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:08:34.782000', '2027-01-09 06:08:37.023000', '6af537d81cd69cd92c191c75c244ed508bc2df177a0fbcfcaeced32f4cbbcfa0');

CREATE TABLE "log_retry" (
    "sequence" INTEGER PRIMARY KEY AUTOINCREMENT,
 "event_id" VARCHAR(255) NOT NULL,
 "aggregate_type" VARCHAR(255) NULL,
 "aggregate_id" VARCHAR(255) NULL,
    "aggregate_version" BIGINT NULL,
 "event_type" VARCHAR(255) NOT NULL,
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
CREATE INDEX "log_retry_pending" ON "log_retry" ("status", "available_at", "event_id");

CREATE TABLE "consign_partition" (
    "outbox" VARCHAR(160) NOT NULL,
    "partition_count" INT NOT NULL,
    "partition_number" INT NOT NULL,
    "relay" VARCHAR(160) NULL,
    "token" VARCHAR(32) NULL,
    "lease_until" TEXT NULL,
    PRIMARY KEY ("outbox", "partition_count", "partition_number")
);
INSERT INTO consign_partition (outbox, partition_count, partition_number, relay, token, lease_until) VALUES
    ('log_retry', 0, 0, 'relay-25708621', 'c5e0c898fc024834b6c9669d5bf1efdc', '2027-01-09 06:08:52.178000');

CREATE TABLE "consign_intake" (
    "outbox" VARCHAR(160) NOT NULL,
    "existing_rows" VARCHAR(16) NOT NULL,
    "open_terms" BIGINT NOT NULL,
    "rows_met" BIGINT NOT NULL,
    PRIMARY KEY ("outbox")
);
INSERT INTO consign_intake (outbox, existing_rows, open_terms, rows_met) VALUES
    ('log_event', 'publish', 1, 0);

CREATE TABLE "consign_passed_by" (
    "outbox" VARCHAR(160) NOT NULL,
    "row_key" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NOT NULL,
    "reason" VARCHAR(1024) NOT NULL,
    "tries" BIGINT NOT NULL,
    "retry_at" TEXT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);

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
    ('points', 'sent', 'sent', '@0d6e4079e36703e', NULL, 1, '2027-01-09 06:08:34.650000'),
    ('points', 'verified', 'verified', '@0d6e4079e36703e', NULL, 1, '2027-01-09 06:08:41.337000');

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

CREATE TABLE "consign_idempotency" (
    "caller" TEXT NOT NULL,
    "token" TEXT NOT NULL,
    "fingerprint" BLOB NOT NULL,
    "fingerprint_version" SMALLINT NOT NULL DEFAULT 1,
    "status" SMALLINT NULL,
    "headers" BLOB NULL,
    "body" BLOB NULL,
    "spent" BOOLEAN NOT NULL DEFAULT FALSE,
    "created_at" TEXT NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f000', 'now')),
    PRIMARY KEY ("caller", "token")
);
CREATE INDEX "consign_idempotency_age" ON "consign_idempotency" ("spent", "created_at");
INSERT INTO consign_idempotency (caller, token, fingerprint, fingerprint_version, status, headers, body, spent, created_at) VALUES
    ('ada', 'answered', X'B4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F', 1, 201, X'657461673A20310A', CAST('{"order":7}' AS BLOB), 0, '2027-01-09 06:08:34.165000'),
    ('ada', 'expired', X'B4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F', 1, NULL, NULL, NULL, 1, '2026-12-30 06:08:34.209000'),
    (X'FF635361C48BB9EAB14198E76EA8AB7F1A41685D6AD62AA9146D301D4F17EB0AE0', 'answered', X'B4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F', 1, 201, X'657461673A20310A', CAST('{"order":7}' AS BLOB), 0, '2027-01-09 06:08:34.176000');

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('destinations', '4697e6ff-1ffd-49ab-8201-a74dc9becc68', '2057-01-01 06:08:34.486000', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]},{"table":"log_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]}]}'),
    ('consumers', 'f947005d-7a26-4edd-ab1f-2a3ae8f0d5a7', '2057-01-01 06:08:34.494000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('verification points', '447aa9a5-108f-4f6d-8e12-d94c4d9110d5', '2027-04-09 06:08:45.102000', 'state {"verification":{"since":{"secs":1799474917,"nanos":913000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:08:34.310000","event_id":"unmarked"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799474917,"nanos":913000000},"sent_before":{"secs":1799474917,"nanos":913000000},"checked_at":{"secs":1799474917,"nanos":913000000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:08:40.167000","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799474920,"nanos":18000000},"sent_before":{"secs":1799474921,"nanos":53247633},"checked_at":{"secs":1799474925,"nanos":19000000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"lost","had_records":false},{"end":{"value":"2027-01-09 06:08:41.122000","event_id":"verified"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474921,"nanos":13000000},"sent_before":{"secs":1799474922,"nanos":67417037},"checked_at":{"secs":1799474923,"nanos":19000000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:08:44.198000","event_id":"queued"},"state":{"Waiting":{"evidence":"None","since":{"secs":1799474925,"nanos":19000000}}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799474924,"nanos":21000000},"sent_before":{"secs":1799474925,"nanos":96677094},"checked_at":{"secs":1799474925,"nanos":19000000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"queued","had_records":false}],"caught_up_at":{"secs":1799474925,"nanos":19000000},"is_starting":false,"wasted_rows":51}},"progress":{"snapshots":[],"drained_until":{"secs":1799474924,"nanos":21000000},"possibly_drained_until":null,"newest_created":{"secs":1799474921,"nanos":117554208},"newest_applied":{"secs":1799474921,"nanos":117554208},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\"main\" outbox_event available_at ","range":{"after":{"value":"2027-01-09 06:08:40.167000","event_id":"lost"},"through":{"value":"2027-01-09 06:08:41.122000","event_id":"verified"}},"created_at":{"secs":1799474921,"nanos":117554208},"sent_after":{"secs":1799474921,"nanos":13000000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474917,"nanos":913000000},"end":{"secs":1799474920,"nanos":18000000}},"no_match_before":{"secs":1799474921,"nanos":117554208}},"routing":16140140428616975401,"checked_at":{"secs":1799474925,"nanos":19000000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":7200764910046311395,"outboxes":["main"],"has_seen_queue":true,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":16140140428616975401}'),
    ('verifier points', '66549a6b-5459-486f-9399-f40a8fb0cfbd', '2027-01-09 06:08:46.516000', ''),
    ('pending 25da284d5ca842e23dbde32d8383d369', '25da284d5ca842e23dbde32d8383d369', '2027-01-09 06:08:58.243000', '' || char(10) || 'log_event' || char(10) || '' || char(10) || 'no `pending`'),
    ('problem outbox-purge-failing f030d53a420deffeec48c1bc0863f92f', 'f030d53a420deffeec48c1bc0863f92f', '2027-01-09 06:08:59.061000', 'outbox_event' || char(10) || 'the store rejected a value: FOREIGN KEY constraint failed');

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
INSERT INTO consign_reconcile (check_name, run, finished_at, left_keys, right_keys, missing, extra, different, unjudged, failure) VALUES
    ('effects:carrier', 1, '2027-01-09 06:08:37.329000', 0, 0, 0, 0, 0, 0, NULL),
    ('points', 1, '2027-01-09 06:08:37.570000', 2, 1, 1, 0, 0, 0, NULL);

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
INSERT INTO consign_discrepancy (check_name, line, kind, business_key, event_id, place, detail, first_seen_at) VALUES
    ('points', 0, 'not_verified', '', NULL, NULL, 'the published rows of log_event are deleted: keep them, and mark them as sent', '2027-01-09 06:08:37.572000'),
    ('points', 1, 'missing', 'unmarked', 'unmarked', 'nowhere', 'the message is in neither the consumer''s database nor its queue', '2027-01-09 06:08:37.572000');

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
    (10000000, 510000000, 1799474910000000, 2, 2, 635, 2, 2, 0, 710, 2, 1, NULL, NULL),
    (300000000, 21900000000, 1799474700000000, 2, 2, 635, 2, 3, 0, 936, 3, 1, NULL, NULL),
    (3600000000, 194400000000, 1799474400000000, 2, 2, 635, 2, 3, 0, 936, 3, 1, NULL, NULL),
    (10000000, 520000000, 1799474920000000, 0, 0, 0, 0, 1, 0, 226, 1, 0, NULL, NULL);

CREATE TABLE "consign_transaction" (
    "transaction_key" VARCHAR(255) NOT NULL,
    "state" VARCHAR(16) NOT NULL,
    "topic" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NULL,
    "event_type" VARCHAR(255) NULL,
    "business_key" VARCHAR(255) NULL,
    "payload_digest" CHAR(64) NULL,
    "attempts" INT NOT NULL,
    "created_at" TEXT NOT NULL,
    "due_at" TEXT NOT NULL,
    "evidence" VARCHAR(16) NULL,
    "confirmed_at" TEXT NULL,
    "headers" TEXT NULL,
    "payload" BLOB NULL,
    PRIMARY KEY ("transaction_key")
);
CREATE INDEX "consign_transaction_open"
    ON "consign_transaction" ("confirmed_at", "state", "due_at", "created_at");
INSERT INTO consign_transaction (transaction_key, state, topic, event_id, event_type, business_key, payload_digest, attempts, created_at, due_at, evidence, confirmed_at, headers, payload) VALUES
    ('unconfirmed', 'COMMITTED', 'orders', NULL, 'Paid', 'order:7', '8bcbace4a85bfd655264d50663d1000092824d9421d416b685402a8a18ea32d3', 0, '2027-01-09 06:08:34.180000', '2027-01-09 06:10:34.180000', NULL, NULL, '{"tenant":"7"}', CAST('{"order":7}' AS BLOB)),
    ('confirmed', 'COMMITTED', 'orders', NULL, 'Paid', 'order:7', '8bcbace4a85bfd655264d50663d1000092824d9421d416b685402a8a18ea32d3', 0, '2027-01-09 06:08:34.186000', '2027-01-09 06:10:34.186000', 'STORED', '2027-01-09 06:08:34.191000', NULL, NULL),
    ('fenced', 'ROLLED_BACK', 'orders', NULL, NULL, NULL, NULL, 0, '2027-01-09 06:08:34.193000', '2027-01-09 06:08:34.193000', NULL, NULL, NULL, NULL);

CREATE TABLE outbox_reference (event_id VARCHAR(64) PRIMARY KEY, FOREIGN KEY (event_id) REFERENCES outbox_event (event_id));
INSERT INTO outbox_reference (event_id) VALUES
    ('old');
