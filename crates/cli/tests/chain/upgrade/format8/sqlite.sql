-- Written by `cargo xtask dump` with release 7f712502. Do not edit.
-- Unix time: 1799131447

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
    ('call-hangs', '237a6ec9-2398-8a65-bb9f-796591905166'),
    ('shop-hangs', '3509da9b-50c9-83b7-87f6-45f32c26a4bc'),
    ('log-6-hangs', '66bcee2d-144b-8404-bde0-88a83724ff2f'),
    ('log-8-hangs', 'e88f90c9-c7db-84a8-94d2-f5f09192ed7c'),
    ('log-7-hangs', '2b8e888e-f7d8-86d9-82ed-0154296df37b'),
    ('log-5-hangs', '40403543-2436-8e28-9297-064ebf7dcfe0');

CREATE TABLE log_event (id VARCHAR(40) PRIMARY KEY, aggregatetype VARCHAR(40) NOT NULL, aggregateid VARCHAR(40),
    type VARCHAR(40) NOT NULL, payload TEXT, headers TEXT, occurred_at TEXT NOT NULL);
INSERT INTO log_event (id, aggregatetype, aggregateid, type, payload, headers, occurred_at) VALUES
    ('log-unreadable', 'order', 'log-unreadable', 'Paid', '{"name": "log-unreadable", "account": "open", "amount": 10}', '[1]', '2020-03-01 08:00:00.5'),
    ('log-undeletable', 'order', 'log-undeletable', 'Paid', '{"name": "log-undeletable", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-5-hangs', 'order', 'log-5-hangs', 'Shipped', '{"name": "log-5-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-6-hangs', 'order', 'log-6-hangs', 'Shipped', '{"name": "log-6-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-7-hangs', 'order', 'log-7-hangs', 'Shipped', '{"name": "log-7-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-8-hangs', 'order', 'log-8-hangs', 'Shipped', '{"name": "log-8-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-9-hangs', 'order', 'log-9-hangs', 'Shipped', '{"name": "log-9-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-waiting', 'order', 'log-waiting', 'Paid', '{"name": "log-waiting", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5');

CREATE TABLE log_reference (event_id VARCHAR(40) PRIMARY KEY, FOREIGN KEY (event_id) REFERENCES log_event (id));
INSERT INTO log_reference (event_id) VALUES
    ('log-undeletable');

CREATE TABLE shop_event (id VARCHAR(40) PRIMARY KEY, aggregate_id VARCHAR(40), type VARCHAR(40) NOT NULL, payload TEXT,
    headers TEXT, occurred_at TEXT NOT NULL, status VARCHAR(16) NOT NULL DEFAULT 'pending', sent_at TEXT NULL,
    attempts INT NOT NULL DEFAULT 0, last_error TEXT);
CREATE INDEX shop_event_status ON shop_event (status, id);
INSERT INTO shop_event (id, aggregate_id, type, payload, headers, occurred_at, status, sent_at, attempts, last_error) VALUES
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'sent', '2027-01-05 06:44:05.612000', 0, NULL),
    ('shop-rejected', 'shop-rejected', 'Shipped', '{"name": "shop-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'failed', NULL, 1, 'the provider answered 402'),
    ('shop-fails', 'shop-fails', 'Shipped', '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'pending', NULL, 0, NULL),
    ('shop-unreadable', 'shop-unreadable', 'Paid', '{"name": "shop-unreadable", "account": "open", "amount": 10}', '[1]', '2020-03-01 08:00:00.5', 'pending', NULL, 0, NULL),
    ('shop-hangs', 'shop-hangs', 'Shipped', '{"name": "shop-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'pending', NULL, 0, NULL),
    ('shop-waiting', 'shop-waiting', 'Paid', '{"name": "shop-waiting", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'pending', NULL, 0, NULL);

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
    (1, 'dead-delivery', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:03.026000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:03.026000', '2027-01-05 06:44:03.107000', NULL),
    (2, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:03.245000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:03.245000', '2027-01-05 06:44:03.270000', NULL),
    (3, 'conflict', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-05 06:44:03.510000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:03.510000', '2027-01-05 06:44:03.528000', NULL),
    (4, 'parked', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:03.619000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:03.619000', '2027-01-05 06:44:03.691000', NULL),
    (5, 'dead', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', 1, '2027-01-05 06:44:03.726000', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-05 06:44:03.726000', NULL, NULL),
    (6, 'push-sent', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:03.834000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:03.834000', '2027-01-05 06:44:03.897000', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENT', 1, '2027-01-05 06:44:04.124000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:04.124000', '2027-01-05 06:44:04.162000', NULL),
    (8, 'push-rejected', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:04.256000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:04.256000', '2027-01-05 06:44:04.328000', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'DEAD', 2, '2027-01-05 06:44:04.446000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:44:04.446000', NULL, 0),
    (10, 'push-fails', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:04.677000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:04.677000', '2027-01-05 06:44:04.742000', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 07:44:04.889000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:44:04.764000', NULL, 0),
    (12, 'push-hangs', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:04.887000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:04.887000', '2027-01-05 06:44:04.948000', NULL),
    (13, '7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENDING', 1, '2027-01-05 06:44:05.080000', '11d4aa99e825bf3f6ec991b4db95f5bb', '2027-01-05 07:44:05.114000', NULL, NULL, '2027-01-05 06:44:05.080000', NULL, NULL),
    (14, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:05.256000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:05.256000', '2027-01-05 06:44:05.287000', NULL),
    (15, 'push-new', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:05.364000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:05.364000', '2027-01-05 06:44:05.451000', NULL),
    (16, 'call-hangs', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:44:05.470000', '37c9d6cd09423763ac9fc3cc95b8328a', '2027-01-05 07:44:05.484000', NULL, NULL, '2027-01-05 06:44:05.470000', NULL, NULL),
    (17, 'new', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:06.825000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:06.825000', NULL, NULL),
    (18, '267ecbb1-0a28-8e8f-aed3-9e53a4372502', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 06:44:07.044000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:07.044000', NULL, NULL);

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
    (1, 'dead-delivery', '8b9baac155b2eed870db3c544965a052', 'relay', '2027-01-05 06:44:03.097000', '2027-01-05 06:44:03.106000', 'confirmed', NULL),
    (2, 'sent', '3db2eba4f676fd0b8de784fd9d5dffad', 'relay', '2027-01-05 06:44:03.267000', '2027-01-05 06:44:03.270000', 'confirmed', NULL),
    (3, 'conflict', '1ff605f0c926d1242063a8d88f66e909', 'relay', '2027-01-05 06:44:03.523000', '2027-01-05 06:44:03.528000', 'confirmed', NULL),
    (4, 'parked', '690eeafbd7f8c09623e528d3f36a5d5b', 'relay', '2027-01-05 06:44:03.688000', '2027-01-05 06:44:03.691000', 'confirmed', NULL),
    (5, 'dead', '5b322363cf68592e7bbea13546a83d10', 'relay', '2027-01-05 06:44:03.730000', '2027-01-05 06:44:03.731000', 'dead', 'headers: an array instead of an object'),
    (6, 'push-sent', 'e983ea51364d8930849773047846b9b0', 'relay', '2027-01-05 06:44:03.894000', '2027-01-05 06:44:03.897000', 'confirmed', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'c947cb39d264ad0f7b2854528cb24cb4', 'relay', '2027-01-05 06:44:04.152000', '2027-01-05 06:44:04.162000', 'confirmed', NULL),
    (8, 'push-rejected', '1433a77e54387924d51b1a819b101c90', 'relay', '2027-01-05 06:44:04.323000', '2027-01-05 06:44:04.328000', 'confirmed', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', '7ca940e5e048f05566435058dd26c7b0', 'relay', '2027-01-05 06:44:04.488000', '2027-01-05 06:44:04.497000', 'retry', 'the handler failed with status 422'),
    (10, '35cc30a3-7c0b-8220-aedc-a3282483a33e', '68bcf5b0f1673cbdc424e9085544a6c1', 'relay', '2027-01-05 06:44:04.575000', '2027-01-05 06:44:04.587000', 'dead', 'the handler failed with status 422'),
    (11, 'push-fails', 'eac4e91f09be9f4aa67103e027b78bf6', 'relay', '2027-01-05 06:44:04.739000', '2027-01-05 06:44:04.742000', 'confirmed', NULL),
    (12, '6aa37987-c23c-8458-8b66-720cdceb2ff0', '0f35ea95961ba9c7c0ffc4c9407a5ee2', 'relay', '2027-01-05 06:44:04.779000', '2027-01-05 06:44:04.789000', 'released', 'the handler failed with status 500'),
    (13, 'push-hangs', '094a0bdc5ea4b03ed161a5817ea6e179', 'relay', '2027-01-05 06:44:04.946000', '2027-01-05 06:44:04.948000', 'confirmed', NULL),
    (14, 'queued', '9112f4e7f4a7bf348204a6aee36a6ccc', 'relay', '2027-01-05 06:44:05.279000', '2027-01-05 06:44:05.287000', 'confirmed', NULL),
    (15, 'push-new', 'c89005f219345b62bb86cfb181f98682', 'relay', '2027-01-05 06:44:05.443000', '2027-01-05 06:44:05.451000', 'confirmed', NULL),
    (16, 'shop-rejected', '1ee5b0ac4b7073b610df96f8ac117710', 'relay', '2027-01-05 06:44:05.701000', '2027-01-05 06:44:05.703000', 'dead', 'the provider answered 402'),
    (17, 'shop-fails', 'dff31804d7fe64c6a27a99565895ae15', 'relay', '2027-01-05 06:44:05.869000', '2027-01-05 06:44:05.870000', 'released', 'unknown: the provider answered 500'),
    (18, 'log-rejected', 'b278bc65bcf72dffda01ccc70a144256', 'relay', '2027-01-05 06:44:06.170000', '2027-01-05 06:44:06.173000', 'dead', 'the provider answered 402'),
    (19, 'log-fails', '9a962656a119ea78155afc8cd0901223', 'relay', '2027-01-05 06:44:06.354000', '2027-01-05 06:44:06.361000', 'released', 'unknown: the provider answered 500');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-05 06:44:03.014000', 'operator', 'adopt_publish', 'log_event', NULL),
    (2, '2027-01-05 06:44:06.942000', 'operator', 'pause', 'consumer points', NULL);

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
    ('consumer points', '2027-01-05 06:44:06.942000', 'operator', NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, 'e29ca2fb7b07687c05ea483c0a0b7d15', '2027-01-05 06:44:04.787000', '2027-01-05 06:44:04.788000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, '445e246bfa7e5d3365ae0c01c24882a9', '2027-01-05 06:44:05.486000', '2027-01-05 06:54:05.486000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, 'ea5fc719d096c8dfb3023f0e3d952dc3', '2027-01-05 06:44:05.865000', '2027-01-05 06:44:05.867000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '40f58dc18675c9b9a6b4c26f63a718a3a8e075e48be14b476f77dc8c83dce8c8'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, '5324ef12fb68bc88c7cff67074d1921b', '2027-01-05 06:44:06.040000', '2027-01-05 06:54:06.038000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '15ccc4222e01a2b89dae91e88a2dd4ae20dc37d4c2088a834a4270ba1244d991'),
    ('log-fails', 'log_retry', 'carrier', NULL, 'cd23656d6834338bd288c9310fc1c6ee', '2027-01-05 06:44:06.342000', '2027-01-05 06:44:06.344000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '73b8520ec6ec3c91a912374972d45a1970e0934004a2c3efb4e2297df02497cb'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, 'd104c13b43716c3e147a4a7c2b9c2228', '2027-01-05 06:44:06.674000', '2027-01-05 06:54:06.674000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '22deca1f82a0e775598dd2df9979044aa9b6704d8ec0d947717c52836c4b6652'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, '10c7f75bfba207e4213b73e648c26cfb', '2027-01-05 06:44:06.676000', '2027-01-05 06:54:06.676000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '06ce4b02e53c8591f9b79797bc697d4fbe170eb1e96b4a4695e8a265640f3423'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, 'e75ffce2cca79c6bef729e973bac394c', '2027-01-05 06:44:06.676000', '2027-01-05 06:54:06.672000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '39ec6e3aed32d957cd65c059c06434e11148d8146f3395e6a9ef7b6718efe24f'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, '1b50c0b3feb59f2e570cee951bceb6b3', '2027-01-05 06:44:06.676000', '2027-01-05 06:54:06.672000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8173f5fc2f7316263f457c233c1e9c0ea4bf61d2587364b3227505b256d3736b');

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
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:04.163000', '2027-01-05 06:44:04.163000', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:04.589000', '2027-01-05 06:44:04.589000', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:44:05.704000', '8626553df35a2fc8829bcc852b06febaf9344a85a41ef0012ebf00832ec57df8'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:44:06.174000', '020df640278c3aa67fb212196928b12d198a3c83aecaabf0b6a7a97ea295e629');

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
INSERT INTO log_retry (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'log-rejected', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'DEAD', 1, '2020-03-01 08:00:00.502000', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.502000', NULL, NULL),
    (2, 'log-fails', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:06.461000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.505000', NULL, 0);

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
    ('log_retry', 0, 0, 'relay-8887ced9', '93c7ee08c961456ab3a9b54fb0f950a9', '2027-01-05 07:44:03.128000'),
    ('shop_retry', 0, 0, 'relay-ceb21c7b', 'ced0fe7c820b44ae9c61afd9d669a458', '2027-01-05 07:44:03.140000');

CREATE TABLE "consign_intake" (
    "outbox" VARCHAR(160) NOT NULL,
    "existing_rows" VARCHAR(16) NOT NULL,
    "open_terms" BIGINT NOT NULL,
    "rows_met" BIGINT NOT NULL,
    PRIMARY KEY ("outbox")
);
INSERT INTO consign_intake (outbox, existing_rows, open_terms, rows_met) VALUES
    ('log_event', 'publish', 1, 1),
    ('shop_event', 'publish', 1, 1);

CREATE TABLE "consign_passed_by" (
    "outbox" VARCHAR(160) NOT NULL,
    "row_key" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NOT NULL,
    "reason" VARCHAR(1024) NOT NULL,
    "tries" BIGINT NOT NULL,
    "retry_at" TEXT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);
INSERT INTO consign_passed_by (outbox, row_key, event_id, reason, tries, retry_at) VALUES
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:44:07.947000'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:44:08.427000'),
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: FOREIGN KEY constraint failed', 1, '2027-01-05 06:44:08.613000');

CREATE TABLE "shop_retry" (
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
CREATE INDEX "shop_retry_pending" ON "shop_retry" ("status", "available_at", "event_id");
INSERT INTO shop_retry (sequence, event_id, aggregate_type, aggregate_id, aggregate_version, event_type, business_key, payload, headers, destination, route_key, status, attempts, available_at, lease_token, locked_until, last_outcome, last_error, created_at, sent_at, consign_delay) VALUES
    (1, 'shop-rejected', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'DEAD', 1, '2020-03-01 08:00:00.501000', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.501000', NULL, NULL),
    (2, 'shop-fails', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:05.970000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.501000', NULL, 0);

CREATE TABLE "consign_copy" (
    "outbox" VARCHAR(160) NOT NULL,
    "row_key" VARCHAR(255) NOT NULL,
    "event_id" VARCHAR(255) NOT NULL,
    "checksum" BIGINT NOT NULL,
    "failed" INT NOT NULL,
    "attempts" BIGINT NOT NULL,
    PRIMARY KEY ("outbox", "row_key")
);
INSERT INTO consign_copy (outbox, row_key, event_id, checksum, failed, attempts) VALUES
    ('shop_event', 'shop-rejected', 'shop-rejected', 7735599429759487621, 1, 1),
    ('shop_event', 'shop-fails', 'shop-fails', 7230847118752900499, 0, 0);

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
CREATE INDEX "idx_push" ON "consumed_operation" ("event_id", "consumer_name");
INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, aggregate_version, comparison_version, applied_at, amount) VALUES
    ('points', 'sent', 'sent', NULL, NULL, 1, '2027-01-05 06:44:03.413000', 10),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:04.123000', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:04.445000', NULL),
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:04.763000', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:05.079000', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:07.043000', NULL);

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
    (1, 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-05T06:44:03.510000Z","cloudEvents:type":"Paid","consign-outbox":"main"}', 49, 49, 1, '2027-01-05 06:44:03.556000', '2027-01-05 06:44:03.556000', NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB));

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
    (1, 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', 2, '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-05T06:44:03.026000Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', 60, 1, '2027-01-05 06:44:03.427000', '2027-01-05 06:44:03.427000', NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB));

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
    (2, 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:44:03.619000Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, NULL, NULL, '2027-01-05 06:44:04.524000', NULL, NULL, '2027-01-05 06:44:03.712000', CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '890208fc-9bdd-4322-9ebe-dc6843463838', '2056-12-28 06:44:03.062000', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}"},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}"}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('verification points', 'd5642b64-5903-4b65-8794-3f1e057a93de', '2027-01-12 06:44:03.126000', 'state {"verification":{"since":{"secs":1799131443,"nanos":71000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:44:03.026000","event_id":"dead-delivery"},"state":{"Waiting":{"evidence":"None","since":{"secs":1799131443,"nanos":80000000}}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799131443,"nanos":71000000},"sent_before":{"secs":1799131443,"nanos":122376279},"checked_at":{"secs":1799131443,"nanos":80000000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"dead-delivery","had_records":false}],"caught_up_at":{"secs":1799131443,"nanos":80000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131443,"nanos":71000000},"end":{"secs":1799131443,"nanos":71000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131443,"nanos":80000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16247270431386306220,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier points', 'b3ebad29-b0cb-47ae-9182-cddfda010b45', '2027-01-05 06:45:33.078000', ''),
    ('verification billing', '5f44c44f-e88e-4b4f-af8d-b222fa368979', '2027-01-12 06:44:03.147000', 'state {"verification":{"since":{"secs":1799131443,"nanos":76000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:44:03.026000","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131443,"nanos":76000000},"sent_before":{"secs":1799131443,"nanos":123097345},"checked_at":{"secs":1799131443,"nanos":85000000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799131443,"nanos":85000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131443,"nanos":76000000},"end":{"secs":1799131443,"nanos":85000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131443,"nanos":85000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16685600734574544157,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', '90d377d5-a739-4dbe-9340-0ff9f06f2dc6', '2027-01-12 06:44:03.150000', 'state {"verification":{"since":{"secs":1799131443,"nanos":81000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:44:03.026000","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131443,"nanos":81000000},"sent_before":{"secs":1799131443,"nanos":123761017},"checked_at":{"secs":1799131443,"nanos":88000000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799131443,"nanos":88000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131443,"nanos":81000000},"end":{"secs":1799131443,"nanos":88000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131443,"nanos":88000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":8556445246977061536,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier billing', 'b3ebad29-b0cb-47ae-9182-cddfda010b45', '2027-01-05 06:45:33.083000', ''),
    ('leaders c2a9c832011de69835651611d53bc10b', 'c2a9c832011de69835651611d53bc10b', '2027-01-05 06:44:12.096000', '1986a11f7582de1d' || char(10) || '2'),
    ('verifier billing:pushed', 'b3ebad29-b0cb-47ae-9182-cddfda010b45', '2027-01-05 06:45:33.087000', ''),
    ('pending 3b5f0fe4514dedd9a1f1364b22477b5d', '3b5f0fe4514dedd9a1f1364b22477b5d', '2027-01-05 06:44:18.132000', '' || char(10) || 'log_event' || char(10) || '' || char(10) || 'no `pending`'),
    ('pending da3c06a34cc414eca492d9824a19dfa3', 'da3c06a34cc414eca492d9824a19dfa3', '2027-01-05 06:44:18.146000', '' || char(10) || 'shop_event' || char(10) || 'status="pending"' || char(10) || '`pending = { status = "pending" }`');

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
    (10000000, 2640000000, 1799131440000000, 0, 0, 0, 0, 1, 3, 935, 5, 1, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 3, 935, 5, 1, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 3, 935, 5, 1, NULL, NULL);
