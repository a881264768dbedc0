-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799475079

CREATE TABLE account (id VARCHAR(40) PRIMARY KEY);
INSERT INTO account (id) VALUES
    ('open');

CREATE TABLE effect (place INTEGER PRIMARY KEY, name VARCHAR(40) NOT NULL, amount INT NOT NULL);
INSERT INTO effect (place, name, amount) VALUES
    (1, 'replaced', 10),
    (2, 'disputed', 10),
    (3, 'replaced', 99);

CREATE TABLE handled_request (name VARCHAR(40) NOT NULL, idempotency_key VARCHAR(80) NOT NULL);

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
    (1, 'replaced', 'order', 'replaced', NULL, 'Paid', NULL, '{"name": "replaced", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:17.219000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:17.219000', '2027-01-09 06:11:17.604000', NULL),
    (2, 'disputed', 'order', 'disputed', NULL, 'Paid', NULL, '{"name": "disputed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:17.219000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:17.219000', '2027-01-09 06:11:17.604000', NULL),
    (3, 'replacing', NULL, NULL, NULL, 'Paid', NULL, '{"name": "replaced", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-09 06:11:17.743000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:17.743000', '2027-01-09 06:11:17.852000', NULL),
    (4, 'disputing', NULL, NULL, NULL, 'Paid', NULL, '{"name": "disputed", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-09 06:11:17.875000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:17.875000', '2027-01-09 06:11:18.108000', NULL),
    (5, 'a1-parked', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.011000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.011000', '2027-01-09 06:11:19.116000', NULL),
    (6, 'a2-behind', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a2-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.011000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.011000', '2027-01-09 06:11:19.132000', NULL),
    (7, 'a3-behind', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a3-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.011000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.011000', '2027-01-09 06:11:19.150000', NULL),
    (8, 'b1-parked', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.011000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.011000', '2027-01-09 06:11:19.116000', NULL),
    (9, 'b2-behind', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b2-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.011000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.011000', '2027-01-09 06:11:19.132000', NULL),
    (10, 'a4-queued', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a4-queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.545000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.545000', '2027-01-09 06:11:19.615000', NULL),
    (11, 'b3-queued', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b3-queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:11:19.545000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:19.545000', '2027-01-09 06:11:19.615000', NULL),
    (12, 'a5-new', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a5-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:11:19.762000', NULL, NULL, NULL, NULL, '2027-01-09 06:11:19.762000', NULL, NULL);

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
    (1, 'disputed', '6f8259bf0cb67479dfd07ccd461fe9d4', 'relay', '2027-01-09 06:11:17.577000', '2027-01-09 06:11:17.603000', 'confirmed', NULL),
    (2, 'replaced', '6f8259bf0cb67479dfd07ccd461fe9d4', 'relay', '2027-01-09 06:11:17.577000', '2027-01-09 06:11:17.603000', 'confirmed', NULL),
    (3, 'replacing', '8a5323f7587ce9f11f90dcc7a9f027f9', 'relay', '2027-01-09 06:11:17.770000', '2027-01-09 06:11:17.851000', 'confirmed', NULL),
    (4, 'disputing', '8c75ae012620529644fc9bee428d368e', 'relay', '2027-01-09 06:11:17.962000', '2027-01-09 06:11:18.106000', 'confirmed', NULL),
    (5, 'a1-parked', '6d6e6a22f566238987ece8df0b4744bd', 'relay', '2027-01-09 06:11:19.105000', '2027-01-09 06:11:19.116000', 'confirmed', NULL),
    (6, 'b1-parked', '6d6e6a22f566238987ece8df0b4744bd', 'relay', '2027-01-09 06:11:19.105000', '2027-01-09 06:11:19.116000', 'confirmed', NULL),
    (7, 'a2-behind', '6d6e6a22f566238987ece8df0b4744bd', 'relay', '2027-01-09 06:11:19.105000', '2027-01-09 06:11:19.131000', 'confirmed', NULL),
    (8, 'b2-behind', '6d6e6a22f566238987ece8df0b4744bd', 'relay', '2027-01-09 06:11:19.105000', '2027-01-09 06:11:19.131000', 'confirmed', NULL),
    (9, 'a3-behind', '6d6e6a22f566238987ece8df0b4744bd', 'relay', '2027-01-09 06:11:19.105000', '2027-01-09 06:11:19.147000', 'confirmed', NULL),
    (10, 'a4-queued', '56392d84b80483100c45bea0b6a67f68', 'relay', '2027-01-09 06:11:19.604000', '2027-01-09 06:11:19.615000', 'confirmed', NULL),
    (11, 'b3-queued', '56392d84b80483100c45bea0b6a67f68', 'relay', '2027-01-09 06:11:19.604000', '2027-01-09 06:11:19.615000', 'confirmed', NULL);

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-09 06:11:18.310000', 'operator', 'conflict_reprocess', 'conflict 1: points replaced', NULL),
    (2, '2027-01-09 06:11:19.509000', 'operator', 'conflict_reprocess', 'conflict 2: points disputed', NULL);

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
    ('points', 'disputed', 'disputed', NULL, NULL, 1, '2027-01-09 06:11:17.652000', 10),
    ('points', 'replaced', 'replacing', NULL, NULL, 1, '2027-01-09 06:11:18.977000', 99);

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
    (1, 'points', 'replaced', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'replacing', 'replaced', 'amount=99', 'amount=10', 'replacing', 'Paid', 'points', '{"cloudEvents:id":"replacing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:17.743000Z","cloudEvents:type":"Paid"}', 53, 53, 1, '2027-01-09 06:11:17.829000', '2027-01-09 06:11:17.829000', '2027-01-09 06:11:18.976000', 'reprocessed', CAST('{"name": "replaced", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "replaced", "account": "open", "amount": 10}' AS BLOB)),
    (2, 'points', 'disputed', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'disputing', 'disputed', 'amount=99', 'amount=10', 'disputing', 'Paid', 'points', '{"cloudEvents:id":"disputing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:17.875000Z","cloudEvents:type":"Paid"}', 53, 53, 1, '2027-01-09 06:11:18.158000', '2027-01-09 06:11:18.158000', NULL, 'reprocessing', CAST('{"name": "disputed", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "disputed", "account": "open", "amount": 10}' AS BLOB));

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
INSERT INTO consign_parked_delivery (id, consumer_name, content_digest, business_key, message_id, message_type, source, headers, reason, detail, attempts, aggregate, version, due_at, lease_token, locked_until, parked_at, payload) VALUES
    (2, 'points', 'cc0e3cd184ae98ddacd10d51509d5445db9395dbba6d07e7e8c011668d5c5043', 'a1-parked', 'a1-parked', 'Paid', 'points', '{"cloudEvents:id":"a1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:19.011000Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'order:a', NULL, '2027-01-09 06:11:59.650000', NULL, NULL, '2027-01-09 06:11:19.283000', CAST('{"name": "a1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (3, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"é","cloudEvents:time":"2027-01-09T06:11:19.011000Z","cloudEvents:type":"Paid","consign-aggregate-id":"é","consign-aggregate-type":"order","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c', NULL, '2027-01-09 06:12:12.609000', NULL, NULL, '2027-01-09 06:11:19.300000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (4, 'points', 'ab35ac46df4b222412ae0a096f56c811ca0e7486ee2fdb6b49ad5ff4206e4531', 'a2-behind', 'a2-behind', 'Paid', 'points', '{"cloudEvents:id":"a2-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:19.011000Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', 'BEHIND', 'waits until an earlier message of aggregate "order:a" is applied or becomes a dead letter, for about 15 minutes at most', 0, 'order:a', NULL, '2027-01-09 06:26:19.321000', NULL, NULL, '2027-01-09 06:11:19.321000', CAST('{"name": "a2-behind", "account": "open", "amount": 10}' AS BLOB)),
    (5, 'points', 'f9f33c0450923d27e120e3b7786c9a2dc783f935fff9443c34344c06ffdb2b13', 'b2-behind', 'b2-behind', 'Paid', 'points', '{"cloudEvents:id":"b2-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"é","cloudEvents:time":"2027-01-09T06:11:19.011000Z","cloudEvents:type":"Paid","consign-aggregate-id":"é","consign-aggregate-type":"order","tenant":"7"}', 'BEHIND', 'waits until an earlier message of aggregate "sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c" is applied or becomes a dead letter, for about 15 minutes at most', 0, 'sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c', NULL, '2027-01-09 06:26:19.327000', NULL, NULL, '2027-01-09 06:11:19.327000', CAST('{"name": "b2-behind", "account": "open", "amount": 10}' AS BLOB)),
    (6, 'points', '772bb29da34a184cd1be0897e56a116355d1c55460b6386a3b9e4afc4b125a2f', 'a3-behind', 'a3-behind', 'Paid', 'points', '{"cloudEvents:id":"a3-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:19.011000Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', 'BEHIND', 'waits until an earlier message of aggregate "order:a" is applied or becomes a dead letter, for about 15 minutes at most', 0, 'order:a', NULL, '2027-01-09 06:26:19.346000', NULL, NULL, '2027-01-09 06:11:19.346000', CAST('{"name": "a3-behind", "account": "open", "amount": 10}' AS BLOB)),
    (7, 'points', 'e2f474e8be27756381415061cca0d29484236bc868d7b699201b77fb5b3910bd', 'disputed', 'disputing', 'Paid', 'points', '{"cloudEvents:id":"disputing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:17.875000Z","cloudEvents:type":"Paid","consign-reprocessed":"1"}', 'REQUEUED', 'conflict 2 is reprocessed', 0, NULL, NULL, '2027-01-09 06:11:19.507000', NULL, NULL, '2027-01-09 06:11:19.507000', CAST('{"name": "disputed", "account": "open", "amount": 99}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '0b5e6db4-2721-48bf-bd87-2b7fcca5e637', '2057-01-01 06:11:17.327000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('verifier points', '8618cf1c-8d88-4f8c-8a73-20b7204a46ec', '2027-01-09 06:12:47.393000', ''),
    ('verification points', '9f714857-2658-4063-a0cf-af71e4d21d7d', '2027-04-09 06:11:17.463000', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\"outbox\" outbox_event available_at ":{"taken_at":{"secs":1799475077,"nanos":460000000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":13617063596035884010}'),
    ('destinations', '44a9cec5-2aa3-4965-ba3e-226750b9a934', '2057-01-01 06:11:17.478000', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]}]}'),
    ('ordered outbox_event', 'relay', '2058-09-17 07:57:57.561000', '');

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
    (10000000, 670000000, 1799475070000000, 0, 0, 0, 0, 3, 5, 2119, 3, 0, NULL, NULL),
    (300000000, 22200000000, 1799475000000000, 0, 0, 0, 0, 3, 5, 2119, 3, 0, NULL, NULL),
    (3600000000, 194400000000, 1799474400000000, 0, 0, 0, 0, 3, 5, 2119, 3, 0, NULL, NULL);
