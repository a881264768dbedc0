-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474765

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
    ('log-5-hangs', '40403543-2436-8e28-9297-064ebf7dcfe0'),
    ('log-6-hangs', '66bcee2d-144b-8404-bde0-88a83724ff2f'),
    ('log-7-hangs', '2b8e888e-f7d8-86d9-82ed-0154296df37b');

CREATE TABLE log_event (id VARCHAR(40) PRIMARY KEY, aggregatetype VARCHAR(40) NOT NULL, aggregateid VARCHAR(40),
    type VARCHAR(40) NOT NULL, payload TEXT, headers TEXT, occurred_at TEXT NOT NULL);
INSERT INTO log_event (id, aggregatetype, aggregateid, type, payload, headers, occurred_at) VALUES
    ('log-unreadable', 'order', 'log-unreadable', 'Paid', '{"name": "log-unreadable", "account": "open", "amount": 10}', '[1]', '2020-03-01 08:00:00.5'),
    ('log-undeletable', 'order', 'log-undeletable', 'Paid', '{"name": "log-undeletable", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-5-hangs', 'order', 'log-5-hangs', 'Shipped', '{"name": "log-5-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-6-hangs', 'order', 'log-6-hangs', 'Shipped', '{"name": "log-6-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-7-hangs', 'order', 'log-7-hangs', 'Shipped', '{"name": "log-7-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5'),
    ('log-waiting', 'order', 'log-waiting', 'Paid', '{"name": "log-waiting", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5');

CREATE TABLE log_reference (event_id VARCHAR(40) PRIMARY KEY, FOREIGN KEY (event_id) REFERENCES log_event (id));
INSERT INTO log_reference (event_id) VALUES
    ('log-undeletable');

CREATE TABLE shop_event (id VARCHAR(40) PRIMARY KEY, aggregate_id VARCHAR(40), type VARCHAR(40) NOT NULL, payload TEXT,
    headers TEXT, occurred_at TEXT NOT NULL, status VARCHAR(16) NOT NULL DEFAULT 'pending', sent_at TEXT NULL,
    attempts INT NOT NULL DEFAULT 0, last_error TEXT);
CREATE INDEX shop_event_status ON shop_event (status, id);
INSERT INTO shop_event (id, aggregate_id, type, payload, headers, occurred_at, status, sent_at, attempts, last_error) VALUES
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'sent', '2027-01-09 06:06:02.728000', 0, NULL),
    ('shop-rejected', 'shop-rejected', 'Shipped', '{"name": "shop-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'failed', NULL, 1, 'the provider answered 402'),
    ('shop-fails', 'shop-fails', 'Shipped', '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'pending', NULL, 1, 'unknown: the provider answered 500 (waits for a successful call to carrier)'),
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
    (1, 'dead-delivery', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:05:57.608000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:57.608000', '2027-01-09 06:05:58.032000', NULL),
    (2, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:05:58.300000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:58.300000', '2027-01-09 06:05:58.420000', NULL),
    (3, 'conflict', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-09 06:05:58.913000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:58.913000', '2027-01-09 06:05:58.991000', NULL),
    (4, 'parked', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:05:59.215000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:59.215000', '2027-01-09 06:05:59.266000', NULL),
    (5, 'dead', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', 1, '2027-01-09 06:05:59.358000', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-09 06:05:59.358000', NULL, NULL),
    (6, 'push-sent', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:05:59.484000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:59.484000', '2027-01-09 06:05:59.698000', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENT', 1, '2027-01-09 06:05:59.747000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:59.747000', '2027-01-09 06:05:59.952000', NULL),
    (8, 'push-rejected', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:00.002000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:00.002000', '2027-01-09 06:06:00.208000', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'DEAD', 2, '2027-01-09 06:06:00.340000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:06:00.340000', NULL, 0),
    (10, 'push-fails', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:00.872000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:00.872000', '2027-01-09 06:06:00.958000', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 1, '2027-01-09 07:06:01.382000', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:06:01.193000', NULL, 0),
    (12, 'push-hangs', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:01.410000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:01.410000', '2027-01-09 06:06:01.553000', NULL),
    (13, '7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENDING', 1, '2027-01-09 06:06:01.797000', '692f6e687555e996084315a29057ea89', '2027-01-09 07:06:01.828000', NULL, NULL, '2027-01-09 06:06:01.797000', NULL, NULL),
    (14, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:01.998000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:01.998000', '2027-01-09 06:06:02.066000', NULL),
    (15, 'push-new', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:02.145000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:02.145000', '2027-01-09 06:06:02.316000', NULL),
    (16, 'call-hangs', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-09 06:06:02.402000', '8d6303d52310cb8a953b195e287d9426', '2027-01-09 07:06:02.431000', NULL, NULL, '2027-01-09 06:06:02.402000', NULL, NULL),
    (17, 'new', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:06:04.492000', NULL, NULL, NULL, NULL, '2027-01-09 06:06:04.492000', NULL, NULL),
    (18, '267ecbb1-0a28-8e8f-aed3-9e53a4372502', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-09 06:06:04.920000', NULL, NULL, NULL, NULL, '2027-01-09 06:06:04.920000', NULL, NULL);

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
    (1, 'dead-delivery', '54fb10d20ca05de8650416a539aea668', 'relay', '2027-01-09 06:05:57.986000', '2027-01-09 06:05:58.032000', 'confirmed', NULL),
    (2, 'sent', '9fd5c4920a7fb620ec7f2b2e11e7f4b0', 'relay', '2027-01-09 06:05:58.395000', '2027-01-09 06:05:58.420000', 'confirmed', NULL),
    (3, 'conflict', 'e0dbf0949600273651f9252ac41d8bcd', 'relay', '2027-01-09 06:05:58.970000', '2027-01-09 06:05:58.991000', 'confirmed', NULL),
    (4, 'parked', '6f7b01240bc7c2b76649bd114e74c315', 'relay', '2027-01-09 06:05:59.251000', '2027-01-09 06:05:59.266000', 'confirmed', NULL),
    (5, 'dead', '8e880ff2211703a98639cb670e3e3135', 'relay', '2027-01-09 06:05:59.440000', '2027-01-09 06:05:59.445000', 'dead', 'headers: an array instead of an object'),
    (6, 'push-sent', '6c2d15ff1d9a086d2e02e0dd11bf2815', 'relay', '2027-01-09 06:05:59.525000', '2027-01-09 06:05:59.697000', 'confirmed', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '6e0d47c2e2bfaf81b5057e4d8987d761', 'relay', '2027-01-09 06:05:59.805000', '2027-01-09 06:05:59.949000', 'confirmed', NULL),
    (8, 'push-rejected', 'd96c442baf2c6a2f568bc31e35740dad', 'relay', '2027-01-09 06:06:00.101000', '2027-01-09 06:06:00.204000', 'confirmed', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', '35533863fb1b75b9923ecf4a0ae22f4e', 'relay', '2027-01-09 06:06:00.401000', '2027-01-09 06:06:00.493000', 'retry', 'the handler failed with status 422'),
    (10, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'efd490d948ba51bcce9d286adc3098a9', 'relay', '2027-01-09 06:06:00.616000', '2027-01-09 06:06:00.686000', 'dead', 'the handler failed with status 422'),
    (11, 'push-fails', '4fb97cfc9b1c694d753e4a2500e8d9b5', 'relay', '2027-01-09 06:06:00.926000', '2027-01-09 06:06:00.957000', 'confirmed', NULL),
    (12, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'fc5fe10718cf1edcb04e70df251ae262', 'relay', '2027-01-09 06:06:01.222000', '2027-01-09 06:06:01.282000', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    (13, 'push-hangs', '52de86d6d272845c009355923e4f68bb', 'relay', '2027-01-09 06:06:01.518000', '2027-01-09 06:06:01.549000', 'confirmed', NULL),
    (14, 'queued', '5cec81dd0e7f1d50c98e56e25ae6cb18', 'relay', '2027-01-09 06:06:02.039000', '2027-01-09 06:06:02.063000', 'confirmed', NULL),
    (15, 'push-new', 'd9572d7bfaa721bd56859c87c50fe6ee', 'relay', '2027-01-09 06:06:02.233000', '2027-01-09 06:06:02.316000', 'confirmed', NULL),
    (16, 'shop-rejected', '6b7ebfe51a2eeb1048628843933c54f0', 'relay', '2027-01-09 06:06:02.910000', '2027-01-09 06:06:02.934000', 'dead', 'the provider answered 402'),
    (17, 'shop-fails', '7dc0b2c78158f73e25ed7adf88b42078', 'relay', '2027-01-09 06:06:03.090000', '2027-01-09 06:06:03.098000', 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)'),
    (18, 'log-rejected', 'a33299599a7a0b59166f35320e675e0e', 'relay', '2027-01-09 06:06:03.607000', '2027-01-09 06:06:03.619000', 'dead', 'the provider answered 402'),
    (19, 'log-fails', '3914340a2a9d9aa20e1c990d51de70e2', 'relay', '2027-01-09 06:06:03.782000', '2027-01-09 06:06:03.789000', 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-09 06:05:57.570000', 'operator', 'adopt_publish', 'log_event', NULL),
    (2, '2027-01-09 06:06:04.711000', 'operator', 'pause', 'consumer points', NULL);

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
    ('consumer points', '2027-01-09 06:06:04.710000', 'operator', NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, 'a8a12026f03425d2b1d0a3ac503eeba6', '2027-01-09 06:06:01.248000', '2027-01-09 06:06:01.262000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'bed75bbdc231197a33f64583072a4d4d', '2027-01-09 06:06:02.453000', '2027-01-09 06:16:02.443000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, '6794c1101ad951427f04f9dfab9a6d7b', '2027-01-09 06:06:03.060000', '2027-01-09 06:06:03.075000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '40f58dc18675c9b9a6b4c26f63a718a3a8e075e48be14b476f77dc8c83dce8c8'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, '03c3c1f70d8d5147725309fc317216d3', '2027-01-09 06:06:03.453000', '2027-01-09 06:16:03.452000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '15ccc4222e01a2b89dae91e88a2dd4ae20dc37d4c2088a834a4270ba1244d991'),
    ('log-fails', 'log_retry', 'carrier', NULL, '87cc56613bd4782385263bdc91093f74', '2027-01-09 06:06:03.761000', '2027-01-09 06:06:03.771000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '73b8520ec6ec3c91a912374972d45a1970e0934004a2c3efb4e2297df02497cb'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, '4349f4bb4e4fd33c696ba0e536054169', '2027-01-09 06:06:04.290000', '2027-01-09 06:16:04.286000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '06ce4b02e53c8591f9b79797bc697d4fbe170eb1e96b4a4695e8a265640f3423'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, 'ec841b2921ffd6dc5eaea6108a3e19f4', '2027-01-09 06:06:04.306000', '2027-01-09 06:16:04.301000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '22deca1f82a0e775598dd2df9979044aa9b6704d8ec0d947717c52836c4b6652'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '73a296247a48d8b5f614c12e05d839d3', '2027-01-09 06:06:04.314000', '2027-01-09 06:16:04.305000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '39ec6e3aed32d957cd65c059c06434e11148d8146f3395e6a9ef7b6718efe24f');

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
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', 204, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:05:59.957000', '2027-01-09 06:05:59.957000', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:06:00.710000', '2027-01-09 06:06:00.710000', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-09 06:06:02.942000', '8626553df35a2fc8829bcc852b06febaf9344a85a41ef0012ebf00832ec57df8'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-09 06:06:03.624000', '020df640278c3aa67fb212196928b12d198a3c83aecaabf0b6a7a97ea295e629');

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
    (1, 'log-rejected', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'DEAD', 1, '2020-03-01 08:00:00.504000', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.504000', NULL, NULL),
    (2, 'log-fails', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:03.891000', NULL, NULL, 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)', '2020-03-01 08:00:00.503000', NULL, 0);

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
    ('log_retry', 0, 0, 'relay-43d5a261', '64d78e9cb7504c49a222261ae1d13726', '2027-01-09 07:06:02.100000'),
    ('shop_retry', 0, 0, 'relay-a30c66d0', 'b4a46a626d234dbe8bf7a5b04bca01af', '2027-01-09 07:06:02.128000');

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
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', 1, '2027-01-09 06:06:05.279000'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', 1, '2027-01-09 06:06:05.860000'),
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: FOREIGN KEY constraint failed', 1, '2027-01-09 06:06:06.025000');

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
    (1, 'shop-rejected', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'DEAD', 1, '2020-03-01 08:00:00.508000', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.508000', NULL, NULL),
    (2, 'shop-fails', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:03.198000', NULL, NULL, 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)', '2020-03-01 08:00:00.511000', NULL, 0);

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
    ('shop_event', 'shop-fails', 'shop-fails', 7230847118752900499, 0, 1);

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
    ('points', 'sent', 'sent', '@0d6e4079e36703e', NULL, 1, '2027-01-09 06:05:58.689000', 10),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, 1, '2027-01-09 06:05:59.739000', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, 1, '2027-01-09 06:06:00.332000', NULL),
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, 1, '2027-01-09 06:06:01.185000', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, 1, '2027-01-09 06:06:01.790000', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, 1, '2027-01-09 06:06:04.918000', NULL);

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
    (1, 'points', 'sent', '5b68db8eea3c0d015b2f3a657575f8e056b7e6fea9f5015fa0579dd1cc418210', 'conflict', 'sent', 'outbox=main, amount=99', 'outbox=main, amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:05:58.913000Z","cloudEvents:type":"Paid","consign-outbox":"main"}', 49, 49, 1, '2027-01-09 06:05:59.178000', '2027-01-09 06:05:59.178000', NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB));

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
    (1, 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', 2, '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-09T06:05:57.608000Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', 60, 1, '2027-01-09 06:05:58.745000', '2027-01-09 06:05:58.745000', NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB));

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
    (2, 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-09T06:05:59.215000Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 3, 'parked', NULL, '2027-01-09 06:06:04.484000', NULL, NULL, '2027-01-09 06:05:59.329000', CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '49b4d518-2a25-4ab2-8781-8bf830594b09', '2057-01-01 06:05:57.758000', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}","has_push_to":true},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('verifier points', 'be7faf1c-f454-41a3-9d47-72a7ee159c44', '2027-01-09 06:07:27.794000', ''),
    ('verifier billing', 'be7faf1c-f454-41a3-9d47-72a7ee159c44', '2027-01-09 06:07:27.835000', ''),
    ('verifier billing:pushed', 'be7faf1c-f454-41a3-9d47-72a7ee159c44', '2027-01-09 06:07:27.842000', ''),
    ('verification points', 'f2141b1f-819b-440a-8188-50faf6363cb0', '2027-04-09 06:05:57.906000', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\"main\" outbox_event available_at ":{"taken_at":{"secs":1799474757,"nanos":898000000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":1964953822816772760}'),
    ('verification billing', 'c68a0d79-f01f-4a93-b6ef-2bc608cf1181', '2027-04-09 06:05:57.910000', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\"main\" outbox_event available_at ":{"taken_at":{"secs":1799474757,"nanos":909000000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', '542c95c0-85d4-4684-bf1e-f6a11d13431b', '2027-04-09 06:05:57.915000', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\"main\" outbox_event available_at ":{"taken_at":{"secs":1799474757,"nanos":914000000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":1964953822816772760}'),
    ('leaders ee2578e0fefcf29bc394692bb161d1be', 'ee2578e0fefcf29bc394692bb161d1be', '2027-01-09 06:06:11.039000', '1986a11f7582de1d' || char(10) || '2'),
    ('destinations', '31e43b57-4746-4f8f-9c18-bdc9893b8111', '2057-01-01 06:05:57.962000', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:43159"}]},{"table":"log_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:43159"}]},{"table":"shop_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:43159"}]}]}'),
    ('pending 16e21979f5b0961912e08c0babd50a37', '16e21979f5b0961912e08c0babd50a37', '2027-01-09 06:06:18.140000', '' || char(10) || 'log_event' || char(10) || '' || char(10) || 'no `pending`'),
    ('pending c3f30fe0762436e4133134f2fa916f5f', 'c3f30fe0762436e4133134f2fa916f5f', '2027-01-09 06:06:18.173000', '' || char(10) || 'shop_event' || char(10) || 'status="pending"' || char(10) || '`pending = { status = "pending" }`');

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
    (10000000, 350000000, 1799474750000000, 0, 0, 0, 0, 1, 2, 394, 1, 1, NULL, NULL),
    (300000000, 21900000000, 1799474700000000, 0, 0, 0, 0, 1, 5, 1725, 5, 1, NULL, NULL),
    (3600000000, 194400000000, 1799474400000000, 0, 0, 0, 0, 1, 5, 1725, 5, 1, NULL, NULL),
    (10000000, 360000000, 1799474760000000, 0, 0, 0, 0, 0, 3, 1331, 4, 0, NULL, NULL);
