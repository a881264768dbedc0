-- Written by `cargo xtask dump` with release 7549133e. Do not edit.
-- Unix time: 1799131425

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
    ('log-5-hangs', '40403543-2436-8e28-9297-064ebf7dcfe0'),
    ('log-7-hangs', '2b8e888e-f7d8-86d9-82ed-0154296df37b');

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
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'sent', '2027-01-05 06:43:43.832000', 0, NULL),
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
    (1, 'dead-delivery', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:40.892000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:40.892000', '2027-01-05 06:43:41.042000', NULL),
    (2, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:41.238000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:41.238000', '2027-01-05 06:43:41.306000', NULL),
    (3, 'conflict', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-05 06:43:41.647000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:41.647000', '2027-01-05 06:43:41.673000', NULL),
    (4, 'parked', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:41.771000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:41.771000', '2027-01-05 06:43:41.836000', NULL),
    (5, 'dead', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', 1, '2027-01-05 06:43:41.891000', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-05 06:43:41.891000', NULL, NULL),
    (6, 'push-sent', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:42.016000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:42.016000', '2027-01-05 06:43:42.090000', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENT', 1, '2027-01-05 06:43:42.295000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:42.295000', '2027-01-05 06:43:42.358000', NULL),
    (8, 'push-rejected', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:42.491000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:42.491000', '2027-01-05 06:43:42.526000', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'DEAD', 1, '2027-01-05 06:43:42.621000', NULL, NULL, 'dead', 'the handler failed with status 402', '2027-01-05 06:43:42.621000', NULL, NULL),
    (10, 'push-fails', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:42.718000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:42.718000', '2027-01-05 06:43:42.748000', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 07:43:42.938000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:43:42.789000', NULL, 0),
    (12, 'push-hangs', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:42.948000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:42.948000', '2027-01-05 06:43:43.016000', NULL),
    (13, '7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENDING', 1, '2027-01-05 06:43:43.114000', 'cb6a8b01d54ee0f9cda7e35c87999035', '2027-01-05 07:43:43.181000', NULL, NULL, '2027-01-05 06:43:43.114000', NULL, NULL),
    (14, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:43.352000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:43.352000', '2027-01-05 06:43:43.460000', NULL),
    (15, 'push-new', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:43.479000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:43.479000', '2027-01-05 06:43:43.512000', NULL),
    (16, 'call-hangs', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:43.596000', 'b2f28c88245d9d7715d588339c8ca7de', '2027-01-05 07:43:43.658000', NULL, NULL, '2027-01-05 06:43:43.596000', NULL, NULL),
    (17, 'new', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:43:45.190000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:45.190000', NULL, NULL),
    (18, '267ecbb1-0a28-8e8f-aed3-9e53a4372502', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 06:43:45.437000', NULL, NULL, NULL, NULL, '2027-01-05 06:43:45.437000', NULL, NULL);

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
    (1, 'dead-delivery', '46eec318d885492f88403a292e7226e9', 'relay', '2027-01-05 06:43:41.028000', '2027-01-05 06:43:41.042000', 'confirmed', NULL),
    (2, 'sent', '20bcbe60a9cb96379b9a9f2637882248', 'relay', '2027-01-05 06:43:41.298000', '2027-01-05 06:43:41.306000', 'confirmed', NULL),
    (3, 'conflict', '8dc45ae970eaab9dfa9c84a4b869047e', 'relay', '2027-01-05 06:43:41.662000', '2027-01-05 06:43:41.673000', 'confirmed', NULL),
    (4, 'parked', 'f444ee2c28fb5e687588e80dd382c5b8', 'relay', '2027-01-05 06:43:41.829000', '2027-01-05 06:43:41.836000', 'confirmed', NULL),
    (5, 'dead', '204d0acf3ffd0b7d78c795bf81b75055', 'relay', '2027-01-05 06:43:41.916000', '2027-01-05 06:43:41.918000', 'dead', 'headers: an array instead of an object'),
    (6, 'push-sent', 'c0fa9d9b8f48def9cd96f828b2fdeb11', 'relay', '2027-01-05 06:43:42.080000', '2027-01-05 06:43:42.090000', 'confirmed', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '11b602e704b6f573a73c8546ced139e4', 'relay', '2027-01-05 06:43:42.344000', '2027-01-05 06:43:42.358000', 'confirmed', NULL),
    (8, 'push-rejected', '380f3cfc9807a43463dbcf2420218bcc', 'relay', '2027-01-05 06:43:42.515000', '2027-01-05 06:43:42.526000', 'confirmed', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', '32886ed67975d07e806725ac587d0cbf', 'relay', '2027-01-05 06:43:42.686000', '2027-01-05 06:43:42.702000', 'dead', 'the handler failed with status 402'),
    (10, 'push-fails', 'bbb8d0b2cd938e68fb74a926db575403', 'relay', '2027-01-05 06:43:42.728000', '2027-01-05 06:43:42.748000', 'confirmed', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', '8713bc975669e9fa8317638957742c4d', 'relay', '2027-01-05 06:43:42.814000', '2027-01-05 06:43:42.838000', 'released', 'the handler failed with status 500'),
    (12, 'push-hangs', 'fcc583693c83ac2c6b9f351e35049004', 'relay', '2027-01-05 06:43:42.999000', '2027-01-05 06:43:43.015000', 'confirmed', NULL),
    (13, 'queued', '75a0a4ae97990de560e41a66081a3ef2', 'relay', '2027-01-05 06:43:43.445000', '2027-01-05 06:43:43.460000', 'confirmed', NULL),
    (14, 'push-new', '70d3d3583540a6c0fe9cb9d574ebdff8', 'relay', '2027-01-05 06:43:43.492000', '2027-01-05 06:43:43.512000', 'confirmed', NULL),
    (15, 'shop-rejected', 'fa7bc5d88a2249ef63fefed4221bfa33', 'relay', '2027-01-05 06:43:43.939000', '2027-01-05 06:43:43.942000', 'dead', 'the provider answered 402'),
    (16, 'shop-fails', '13c82f49b1c78f48ab07de3828561512', 'relay', '2027-01-05 06:43:44.037000', '2027-01-05 06:43:44.047000', 'released', 'unknown: the provider answered 500'),
    (17, 'log-rejected', 'ea9e2728a790e7b176a26c49cfdab84c', 'relay', '2027-01-05 06:43:44.483000', '2027-01-05 06:43:44.486000', 'dead', 'the provider answered 402'),
    (18, 'log-fails', '4f883da6302d1bc3725d79bb1532462f', 'relay', '2027-01-05 06:43:44.527000', '2027-01-05 06:43:44.530000', 'released', 'unknown: the provider answered 500');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-05 06:43:40.851000', 'operator', 'adopt_publish', 'log_event', NULL),
    (2, '2027-01-05 06:43:45.318000', 'operator', 'pause', 'consumer points', NULL);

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
    ('consumer points', '2027-01-05 06:43:45.318000', 'operator', NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '5d717e2554debaa6e336d68330ed58c6', '2027-01-05 06:43:42.823000', '2027-01-05 06:43:42.836000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'outbox_event', 'billing', NULL, 'c2ceef3c870a6e08f0ecbdb86b2f772c', '2027-01-05 06:43:43.183000', '2027-01-05 06:53:43.183000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'dc7f5a1eb737a666fa7d31b7b3a70b1a5364ca2d28d0579c272aab7793096595'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'e9aaec586af373b857ac03b4359c4395', '2027-01-05 06:43:43.666000', '2027-01-05 06:53:43.666000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, 'd5d733d38b1e57853163bcf5f82dd3a8', '2027-01-05 06:43:44.025000', '2027-01-05 06:43:44.033000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '40f58dc18675c9b9a6b4c26f63a718a3a8e075e48be14b476f77dc8c83dce8c8'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, 'b2b481ac519dcd4db2aa13621d1cc49e', '2027-01-05 06:43:44.272000', '2027-01-05 06:53:44.272000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '15ccc4222e01a2b89dae91e88a2dd4ae20dc37d4c2088a834a4270ba1244d991'),
    ('log-fails', 'log_retry', 'carrier', NULL, '65b768a1c65303fa3b3a19649770c923', '2027-01-05 06:43:44.517000', '2027-01-05 06:43:44.522000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '73b8520ec6ec3c91a912374972d45a1970e0934004a2c3efb4e2297df02497cb'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, 'eaa2d1da507d4c36f43ec82dc7328672', '2027-01-05 06:43:44.999000', '2027-01-05 06:53:44.999000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '22deca1f82a0e775598dd2df9979044aa9b6704d8ec0d947717c52836c4b6652'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, 'aa44e1cb88f1458318300e2ad2e855fb', '2027-01-05 06:43:45.010000', '2027-01-05 06:53:45.009000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '06ce4b02e53c8591f9b79797bc697d4fbe170eb1e96b4a4695e8a265640f3423'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '7ec18614f19a733242ed6430e3807799', '2027-01-05 06:43:45.010000', '2027-01-05 06:53:45.002000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '39ec6e3aed32d957cd65c059c06434e11148d8146f3395e6a9ef7b6718efe24f'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, 'f9fe3cce70b1da936701eaa937983b6d', '2027-01-05 06:43:45.010000', '2027-01-05 06:53:45.009000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8173f5fc2f7316263f457c233c1e9c0ea4bf61d2587364b3227505b256d3736b');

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
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:42.351000', '2027-01-05 06:43:42.359000', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:42.703000', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:43.945000', '8626553df35a2fc8829bcc852b06febaf9344a85a41ef0012ebf00832ec57df8'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:44.489000', '020df640278c3aa67fb212196928b12d198a3c83aecaabf0b6a7a97ea295e629');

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
    (2, 'log-fails', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:44.630000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.501000', NULL, 0);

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
    ('log_retry', 0, 0, 'relay-ddbab113', '094a006e7cb24486b851c7114a3a901a', '2027-01-05 07:43:45.006000'),
    ('shop_retry', 0, 0, 'relay-eb7bb97f', '80e229f9922e402fbfa258f161a715ea', '2027-01-05 07:43:45.001000');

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
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:43:46.209000'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:43:46.689000'),
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: FOREIGN KEY constraint failed', 1, '2027-01-05 06:43:46.790000');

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
    (1, 'shop-rejected', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'DEAD', 1, '2020-03-01 08:00:00.504000', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.504000', NULL, NULL),
    (2, 'shop-fails', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:43:44.147000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.501000', NULL, 0);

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
INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, aggregate_version, comparison_version, applied_at, amount) VALUES
    ('points', 'sent', 'sent', NULL, NULL, 1, '2027-01-05 06:43:41.457000', 10),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:42.294000', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:42.618000', NULL),
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:42.786000', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:43.113000', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:45.436000', NULL);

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
    (1, 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:time":"2027-01-05T06:43:41.647000Z"}', 49, 49, 1, '2027-01-05 06:43:41.730000', '2027-01-05 06:43:41.730000', NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB));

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
    (1, 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', 2, '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-05T06:43:40.892000Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","tenant":"7"}', 60, 1, '2027-01-05 06:43:41.485000', '2027-01-05 06:43:41.485000', NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB));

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
    (2, 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"tenant":"7","consign-aggregate-id":"parked","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:43:41.771000Z"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, NULL, NULL, '2027-01-05 06:43:42.772000', NULL, NULL, '2027-01-05 06:43:41.879000', CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));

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
    (10000000, 2620000000, 1799131420000000, 0, 0, 0, 0, 1, 3, 885, 5, 1, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 3, 885, 5, 1, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 3, 885, 5, 1, NULL, NULL);
