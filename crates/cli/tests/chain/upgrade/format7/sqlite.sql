-- Written by `cargo xtask dump` with release ef958a61. Do not edit.
-- Unix time: 1799131441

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
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', '2020-03-01 08:00:00.5', 'sent', '2027-01-05 06:43:59.681000', 0, NULL),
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
    (1, 'dead-delivery', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:57.634000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:57.634000', '2027-01-05 06:43:57.731000', NULL),
    (2, 'sent', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:57.855000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:57.855000', '2027-01-05 06:43:57.885000', NULL),
    (3, 'conflict', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', 1, '2027-01-05 06:43:58.017000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.017000', '2027-01-05 06:43:58.052000', NULL),
    (4, 'parked', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:58.125000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.125000', '2027-01-05 06:43:58.137000', NULL),
    (5, 'dead', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', 1, '2027-01-05 06:43:58.233000', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-05 06:43:58.233000', NULL, NULL),
    (6, 'push-sent', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:58.340000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.340000', '2027-01-05 06:43:58.383000', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENT', 1, '2027-01-05 06:43:58.629000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.629000', '2027-01-05 06:43:58.641000', NULL),
    (8, 'push-rejected', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:58.656000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.656000', '2027-01-05 06:43:58.692000', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'DEAD', 2, '2027-01-05 06:43:58.702000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:43:58.702000', NULL, 0),
    (10, 'push-fails', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:58.870000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:58.870000', '2027-01-05 06:43:58.883000', NULL),
    (11, '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 07:43:59.152000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:43:59.017000', NULL, 0),
    (12, 'push-hangs', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:59.080000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:59.080000', '2027-01-05 06:43:59.103000', NULL),
    (13, '7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'SENDING', 1, '2027-01-05 06:43:59.174000', '177d0dfe0adcb032383c0f6d4a4db41e', '2027-01-05 07:43:59.256000', NULL, NULL, '2027-01-05 06:43:59.174000', NULL, NULL),
    (14, 'queued', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:59.345000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:59.345000', '2027-01-05 06:43:59.429000', NULL),
    (15, 'push-new', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:43:59.452000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:43:59.452000', '2027-01-05 06:43:59.480000', NULL),
    (16, 'call-hangs', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:43:59.559000', '12204c3317d0670fc1a3a4cdaf3b196e', '2027-01-05 07:43:59.627000', NULL, NULL, '2027-01-05 06:43:59.559000', NULL, NULL),
    (17, 'new', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:00.787000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:00.787000', NULL, NULL),
    (18, '267ecbb1-0a28-8e8f-aed3-9e53a4372502', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"consign-outbox":"main","tenant":"7","consign-pushed-by":"billing"}', 'billing', 'consign-push.billing', 'NEW', 0, '2027-01-05 06:44:00.891000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:00.891000', NULL, NULL);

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
    (1, 'dead-delivery', '1f520d858afedec9baaccbda73f63c45', 'relay', '2027-01-05 06:43:57.717000', '2027-01-05 06:43:57.730000', 'confirmed', NULL),
    (2, 'sent', 'd9c3e9e0cbf660b2b5d47c3439cc882e', 'relay', '2027-01-05 06:43:57.883000', '2027-01-05 06:43:57.885000', 'confirmed', NULL),
    (3, 'conflict', '9a52419d96e3c3a73ef82144937586c2', 'relay', '2027-01-05 06:43:58.049000', '2027-01-05 06:43:58.052000', 'confirmed', NULL),
    (4, 'parked', '553e355c5ca97be63fe46ec1ef40db38', 'relay', '2027-01-05 06:43:58.134000', '2027-01-05 06:43:58.137000', 'confirmed', NULL),
    (5, 'dead', 'bf903d2c5a23a64d680fa4e8c6bf9e7a', 'relay', '2027-01-05 06:43:58.299000', '2027-01-05 06:43:58.301000', 'dead', 'headers: an array instead of an object'),
    (6, 'push-sent', 'a82739a506811f482e16c17930764355', 'relay', '2027-01-05 06:43:58.381000', '2027-01-05 06:43:58.383000', 'confirmed', NULL),
    (7, 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '23fc5607a3dadc7dd814e7b8af4f4c58', 'relay', '2027-01-05 06:43:58.635000', '2027-01-05 06:43:58.641000', 'confirmed', NULL),
    (8, 'push-rejected', 'f7392f38fbffdb5d2754564ae9760ca7', 'relay', '2027-01-05 06:43:58.675000', '2027-01-05 06:43:58.692000', 'confirmed', NULL),
    (9, '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'ce9d99399ebab8a4f0e5ce6f2c602736', 'relay', '2027-01-05 06:43:58.715000', '2027-01-05 06:43:58.719000', 'retry', 'the handler failed with status 422'),
    (10, '35cc30a3-7c0b-8220-aedc-a3282483a33e', '4ae8db8d7ae67885218adf9514144d79', 'relay', '2027-01-05 06:43:58.798000', '2027-01-05 06:43:58.803000', 'dead', 'the handler failed with status 422'),
    (11, 'push-fails', '7bebfbe3fbd9247f5583e0d4adb6e10d', 'relay', '2027-01-05 06:43:58.881000', '2027-01-05 06:43:58.883000', 'confirmed', NULL),
    (12, '6aa37987-c23c-8458-8b66-720cdceb2ff0', '8c3fadc1d2168e508bc7175ab03ca23e', 'relay', '2027-01-05 06:43:59.046000', '2027-01-05 06:43:59.051000', 'released', 'the handler failed with status 500'),
    (13, 'push-hangs', '1a077e48c38c74ac1d8fd2988d09ba08', 'relay', '2027-01-05 06:43:59.089000', '2027-01-05 06:43:59.102000', 'confirmed', NULL),
    (14, 'queued', '3b82ef257b00049bf7c4470a825f3332', 'relay', '2027-01-05 06:43:59.420000', '2027-01-05 06:43:59.428000', 'confirmed', NULL),
    (15, 'push-new', 'c53de26de41add062168b3535799b060', 'relay', '2027-01-05 06:43:59.461000', '2027-01-05 06:43:59.480000', 'confirmed', NULL),
    (16, 'shop-rejected', '6f0d1e44af9a0c4bf0bfe4a6f66c9bb1', 'relay', '2027-01-05 06:43:59.850000', '2027-01-05 06:43:59.851000', 'dead', 'the provider answered 402'),
    (17, 'shop-fails', '869b404229c4b67ce1c176b5a8300a48', 'relay', '2027-01-05 06:43:59.936000', '2027-01-05 06:43:59.937000', 'released', 'unknown: the provider answered 500'),
    (18, 'log-rejected', '905f1b3c87a32737fedfa71d06448a62', 'relay', '2027-01-05 06:44:00.305000', '2027-01-05 06:44:00.306000', 'dead', 'the provider answered 402'),
    (19, 'log-fails', 'c10565b6db0f164957f255868e172391', 'relay', '2027-01-05 06:44:00.353000', '2027-01-05 06:44:00.354000', 'released', 'unknown: the provider answered 500');

CREATE TABLE "consign_audit" (
    "id" INTEGER PRIMARY KEY AUTOINCREMENT,
    "at" TEXT NOT NULL,
    "actor" VARCHAR(128) NOT NULL,
    "action" VARCHAR(64) NOT NULL,
    "subject" VARCHAR(255) NOT NULL,
    "detail" VARCHAR(1024) NULL
);
INSERT INTO consign_audit (id, at, actor, action, subject, detail) VALUES
    (1, '2027-01-05 06:43:57.614000', 'operator', 'adopt_publish', 'log_event', NULL),
    (2, '2027-01-05 06:44:00.836000', 'operator', 'pause', 'consumer points', NULL);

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
    ('consumer points', '2027-01-05 06:44:00.836000', 'operator', NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '5f0f8a93f05243186537e0fe1a8f5399', '2027-01-05 06:43:59.050000', '2027-01-05 06:43:59.050000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'ee8f18ffca91585ba2f6d9cf4cb89387', '2027-01-05 06:43:59.629000', '2027-01-05 06:53:59.629000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, '9a7f13fa9b3e2589b174dbfc5c5ba990', '2027-01-05 06:43:59.932000', '2027-01-05 06:43:59.934000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '40f58dc18675c9b9a6b4c26f63a718a3a8e075e48be14b476f77dc8c83dce8c8'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, 'aaae595f530a3f0cc436953360d6dfd4', '2027-01-05 06:44:00.190000', '2027-01-05 06:54:00.190000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '15ccc4222e01a2b89dae91e88a2dd4ae20dc37d4c2088a834a4270ba1244d991'),
    ('log-fails', 'log_retry', 'carrier', NULL, '6a443153653bac402abd1a7ea01f7660', '2027-01-05 06:44:00.346000', '2027-01-05 06:44:00.350000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '73b8520ec6ec3c91a912374972d45a1970e0934004a2c3efb4e2297df02497cb'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, '07ae654492814bdc71500b314440e7fb', '2027-01-05 06:44:00.679000', '2027-01-05 06:54:00.679000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '22deca1f82a0e775598dd2df9979044aa9b6704d8ec0d947717c52836c4b6652'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, '273950ded7f8d1062a57c0e719c1e840', '2027-01-05 06:44:00.681000', '2027-01-05 06:54:00.681000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '06ce4b02e53c8591f9b79797bc697d4fbe170eb1e96b4a4695e8a265640f3423'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '8d122e2275f53b86497bbff9246a4961', '2027-01-05 06:44:00.681000', '2027-01-05 06:54:00.681000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '39ec6e3aed32d957cd65c059c06434e11148d8146f3395e6a9ef7b6718efe24f'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, '11acee1a4415482f2b79e6ee8cfe6a5d', '2027-01-05 06:44:00.682000', '2027-01-05 06:54:00.682000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8173f5fc2f7316263f457c233c1e9c0ea4bf61d2587364b3227505b256d3736b');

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
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:58.642000', '2027-01-05 06:43:58.642000', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:43:58.804000', '2027-01-05 06:43:58.804000', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:43:59.852000', '8626553df35a2fc8829bcc852b06febaf9344a85a41ef0012ebf00832ec57df8'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', 402, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, '2027-01-05 06:44:00.307000', '020df640278c3aa67fb212196928b12d198a3c83aecaabf0b6a7a97ea295e629');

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
    (2, 'log-fails', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:00.455000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.501000', NULL, 0);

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
    ('log_retry', 0, 0, 'relay-f7e113c9', 'a50743328a564e41b2b32220a558d0cb', '2027-01-05 07:43:57.727000'),
    ('shop_retry', 0, 0, 'relay-8759f66f', '5ba8f3d30ae84473ad1c6e3dde03d0f9', '2027-01-05 07:43:57.744000');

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
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:44:02.015000'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', 1, '2027-01-05 06:44:02.513000'),
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: FOREIGN KEY constraint failed', 1, '2027-01-05 06:44:02.572000');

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
    (2, 'shop-fails', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "account": "open", "amount": 10}', '{"tenant":"7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:00.038000', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.501000', NULL, 0);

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
    ('points', 'sent', 'sent', NULL, NULL, 1, '2027-01-05 06:43:57.903000', 10),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:58.629000', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:58.702000', NULL),
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:59.017000', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:43:59.173000', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, 1, '2027-01-05 06:44:00.890000', NULL);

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
    (1, 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-05T06:43:58.017000Z","cloudEvents:type":"Paid","consign-outbox":"main"}', 49, 49, 1, '2027-01-05 06:43:58.077000', '2027-01-05 06:43:58.077000', NULL, NULL, CAST('{"name": "sent", "account": "open", "amount": 99}' AS BLOB), CAST('{"name": "sent", "account": "open", "amount": 10}' AS BLOB));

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
    (1, 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', 2, '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-05T06:43:57.634000Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', 60, 1, '2027-01-05 06:43:57.915000', '2027-01-05 06:43:57.915000', NULL, NULL, CAST('{"name": "dead-delivery", "account": "closed", "amount": 10}' AS BLOB));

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
    (2, 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:43:58.125000Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, NULL, NULL, '2027-01-05 06:43:59.148000', NULL, NULL, '2027-01-05 06:43:58.152000', CAST('{"name": "parked", "account": "late", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', 'f100adfb-78ec-4cc3-865d-346ca1a31141', '2056-12-28 06:43:57.680000', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}"},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}"}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('verification points', '43b831f4-d234-4504-a165-ca34e852beac', '2027-01-12 06:43:57.792000', 'state {"verification":{"since":{"secs":1799131437,"nanos":689000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:43:57.634000","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131437,"nanos":689000000},"sent_before":{"secs":1799131437,"nanos":786730521},"checked_at":{"secs":1799131437,"nanos":695000000},"found":{"matched":0,"failed":1,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1799131437,"nanos":695000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131437,"nanos":689000000},"end":{"secs":1799131437,"nanos":695000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131437,"nanos":695000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16247270431386306220,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier points', '7dfeea1c-792a-427a-8608-261cd1b7460c', '2027-01-05 06:45:27.693000', ''),
    ('verification billing', 'ad4aa18c-8bb0-4d10-bb7f-b327e9ac58db', '2027-01-12 06:43:57.792000', 'state {"verification":{"since":{"secs":1799131437,"nanos":692000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:43:57.634000","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131437,"nanos":692000000},"sent_before":{"secs":1799131437,"nanos":785537269},"checked_at":{"secs":1799131437,"nanos":702000000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799131437,"nanos":702000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131437,"nanos":692000000},"end":{"secs":1799131437,"nanos":702000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131437,"nanos":702000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16685600734574544157,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', 'a3b16313-0add-4f8e-be15-7c921a0fb742', '2027-01-12 06:43:57.773000', 'state {"verification":{"since":{"secs":1799131437,"nanos":695000000},"ledgers":{"\"main\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:43:57.634000","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131437,"nanos":695000000},"sent_before":{"secs":1799131437,"nanos":746273530},"checked_at":{"secs":1799131437,"nanos":717000000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799131437,"nanos":717000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131437,"nanos":695000000},"end":{"secs":1799131437,"nanos":717000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799131437,"nanos":717000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":8556445246977061536,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('leaders bcc7d43fc5a40ae5e656afb141004981', 'bcc7d43fc5a40ae5e656afb141004981', '2027-01-05 06:44:06.712000', '1986a11f7582de1d' || char(10) || '2'),
    ('verifier billing', '7dfeea1c-792a-427a-8608-261cd1b7460c', '2027-01-05 06:45:27.701000', ''),
    ('verifier billing:pushed', '404f9f3c-98fa-4f15-b56e-5638b4de28eb', '2027-01-05 06:45:27.712000', ''),
    ('pending 260563c96a836fb4c22eadb351da2adf', '260563c96a836fb4c22eadb351da2adf', '2027-01-05 06:44:12.734000', '' || char(10) || 'log_event' || char(10) || '' || char(10) || 'no `pending`'),
    ('pending b6a57995f2eccb9a65c97ce17ac38a25', 'b6a57995f2eccb9a65c97ce17ac38a25', '2027-01-05 06:44:12.759000', '' || char(10) || 'shop_event' || char(10) || 'status="pending"' || char(10) || '`pending = { status = "pending" }`');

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
    (10000000, 2630000000, 1799131430000000, 0, 0, 0, 0, 1, 3, 629, 5, 1, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 3, 629, 5, 1, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 3, 629, 5, 1, NULL, NULL);
