-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799131476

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
    (1, 'a1-sent', NULL, 'a', 1, 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:34.843000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:34.843000', '2027-01-05 06:44:35.118000', NULL),
    (2, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:35.554000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:35.554000', '2027-01-05 06:44:35.574000', NULL),
    (3, 'f1-delayed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f1-delayed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:34:35.694000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:35.694000', NULL, NULL),
    (4, 'f2-postponed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:40:55.064000', NULL, '2027-01-05 08:40:55.064000', NULL, NULL, '2027-01-05 06:44:35.695000', NULL, 0),
    (5, 'd1-fails', NULL, 'd', 1, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.226000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:44:36.050000', NULL, 0),
    (6, 'd2-blocked', NULL, 'd', 1, 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:06.126000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:44:36.050000', NULL, 0),
    (7, 'mail-1-unavailable', NULL, 'mail-1-unavailable', 1, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (8, 'mail-2-unavailable', NULL, 'mail-2-unavailable', 1, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (9, 'mail-3-unavailable', NULL, 'mail-3-unavailable', 1, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (10, 'mail-4-unavailable', NULL, 'mail-4-unavailable', 1, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (11, 'mail-5-unavailable', NULL, 'mail-5-unavailable', 1, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (12, 'mail-6-unavailable', NULL, 'mail-6-unavailable', 1, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:36.490000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:36.294000', NULL, 0),
    (13, 'mail-7-unavailable', NULL, 'mail-7-unavailable', 1, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:01.408000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (14, 'mail-8-unavailable', NULL, 'mail-8-unavailable', 1, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:01.408000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (15, 'mail-9-unavailable', NULL, 'mail-9-unavailable', 1, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:08.908000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (16, 'mail-10-unavailable', NULL, 'mail-10-unavailable', 1, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:08.908000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (17, 'mail-11-unavailable', NULL, 'mail-11-unavailable', 1, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:08.908000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (18, 'mail-12-unavailable', NULL, 'mail-12-unavailable', 1, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:36.946000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:36.404000', NULL, 0),
    (19, 'a2-new', NULL, 'a', 2, 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:36.787000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:36.787000', NULL, NULL);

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
    (1, 'a1-sent', '13f1bac468c7c8f4228789fb02d4bd01', 'relay', '2027-01-05 06:44:35.079000', '2027-01-05 06:44:35.117000', 'confirmed', NULL),
    (2, 'b1-parked', '95c3a0e7fe85b69905b1aa8b3d8bf7ce', 'relay', '2027-01-05 06:44:35.284000', '2027-01-05 06:44:35.298000', 'confirmed', NULL),
    (3, 'b2-early', '95c3a0e7fe85b69905b1aa8b3d8bf7ce', 'relay', '2027-01-05 06:44:35.284000', '2027-01-05 06:44:35.306000', 'confirmed', NULL),
    (4, 'twin', '2330801b3046c6eed0abc775e5e62605', 'relay', '2027-01-05 06:44:35.566000', '2027-01-05 06:44:35.574000', 'confirmed', NULL),
    (5, 'twin', 'acbb8eb25417d5a866676ee7b14e40e7', 'relay', '2027-01-05 06:44:35.651000', '2027-01-05 06:44:35.657000', 'confirmed', NULL),
    (6, 'c1-rejected', 'cf0d13e49ab973a19377e2cf8ecf5cf1', 'relay', '2027-01-05 06:44:35.826000', '2027-01-05 06:44:35.846000', 'retry', 'the handler failed with status 422'),
    (7, 'c1-rejected', 'd53d77d67fdb3f08b129daddae5425e8', 'relay', '2027-01-05 06:44:36.001000', '2027-01-05 06:44:36.026000', 'dead', 'the handler failed with status 422'),
    (8, 'd1-fails', 'd40693dff47f11745af7309b2fd40123', 'relay', '2027-01-05 06:44:36.107000', '2027-01-05 06:44:36.126000', 'released', 'the handler failed with status 500'),
    (9, 'e1-sent', '95c05bff09f2ee926a9691a820b299a1', 'relay', '2027-01-05 06:44:36.272000', '2027-01-05 06:44:36.276000', 'confirmed', NULL),
    (10, 'mail-1-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (11, 'mail-2-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (12, 'mail-3-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (13, 'mail-4-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (14, 'mail-5-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (15, 'mail-6-unavailable', 'd95c85d217a47b89b8eafdef89f3ec59', 'relay', '2027-01-05 06:44:36.379000', '2027-01-05 06:44:36.390000', 'released', 'the handler failed with status 503'),
    (16, 'note-5', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (17, 'note-6', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (18, 'note-1', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (19, 'note-2', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (20, 'note-3', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (21, 'note-4', 'b990c769b7232bfa6ba87085104d779f', 'relay', '2027-01-05 06:44:36.515000', '2027-01-05 06:44:36.530000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")');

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
INSERT INTO consign_trouble (owner, scope, began_at, paused_until, reason, failed_at, succeeded_at) VALUES
    ('outbox us_event', 'annex Noted {event_type}', '2027-01-05 06:44:36.517000', '2027-01-05 06:44:37.524000', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.544000', NULL);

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
    ('d1-fails', 'eu_event', 'billing', NULL, '77ddce25f5b2d3fb5ef0f4b7bea31a77', '2027-01-05 06:44:36.114000', '2027-01-05 06:44:36.122000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('mail-5-unavailable', 'eu_event', 'mailer', NULL, 'a0a304118a0178259198650fcc94b101', '2027-01-05 06:44:36.383000', '2027-01-05 06:44:36.386000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '42849a582993d21d204f5fd00a76516bf08f2e3a8668fc637e8854a48e20f752'),
    ('mail-1-unavailable', 'eu_event', 'mailer', NULL, 'a2feda0d21394fd253d902265d3945e1', '2027-01-05 06:44:36.385000', '2027-01-05 06:44:36.389000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '94257c52acc1feb6026a4c60f1241240f97a698ac140f7d3acd4ac493bf47060'),
    ('mail-2-unavailable', 'eu_event', 'mailer', NULL, '7fbd0e14063abb5907c6bcffac5e7b7c', '2027-01-05 06:44:36.385000', '2027-01-05 06:44:36.387000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '20827f5535f410554fda1bb3f1d2094bbaa8df8a98f9489b5902c4a40bd68093'),
    ('mail-3-unavailable', 'eu_event', 'mailer', NULL, '8a927c2c8e853546660fc7f51f7b86b7', '2027-01-05 06:44:36.385000', '2027-01-05 06:44:36.388000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c8da6464393498fdab9816ac6e80306b053651f1644c981b196423dfe8a462d3'),
    ('mail-4-unavailable', 'eu_event', 'mailer', NULL, 'b2a6ae2577729a55d3a42b12457d260d', '2027-01-05 06:44:36.385000', '2027-01-05 06:44:36.388000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c51fc66d74e4613332c3a5077695e0ddaf76160595840d08a0add811666750bf'),
    ('mail-6-unavailable', 'eu_event', 'mailer', NULL, 'eb5e9a1e0c56e604d0b59ab4eb540ec1', '2027-01-05 06:44:36.385000', '2027-01-05 06:44:36.389000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8354c64e35af6c1d87f8f8ff30e08eed8bf6b862d8909c6e57ffc0df9e293a5f');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:36.028000', '2027-01-05 06:44:36.028000', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:36.277000', '2027-01-05 06:44:36.277000', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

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
    (1, 'b1-parked', NULL, 'b', 1, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:35.214000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:35.214000', '2027-01-05 06:44:35.298000', NULL),
    (2, 'b2-early', NULL, 'b', 2, 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:35.214000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:35.214000', '2027-01-05 06:44:35.306000', NULL),
    (3, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:35.569000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:35.569000', '2027-01-05 06:44:35.657000', NULL),
    (4, 'c1-rejected', NULL, 'c', 1, 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-05 06:44:35.809000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:44:35.809000', NULL, 0),
    (5, 'c2-blocked', NULL, 'c', 1, 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:45:05.846000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:44:35.809000', NULL, 0),
    (6, 'e1-sent', NULL, 'e', 1, 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:36.171000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:36.171000', '2027-01-05 06:44:36.276000', NULL),
    (7, 'e2-hangs', NULL, 'e', 1, 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:44:36.171000', '95c05bff09f2ee926a9691a820b299a1', '2027-01-05 07:44:36.272000', NULL, NULL, '2027-01-05 06:44:36.171000', NULL, NULL),
    (8, 'e3-blocked', NULL, 'e', 1, 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:44:36.171000', '95c05bff09f2ee926a9691a820b299a1', '2027-01-05 07:44:36.272000', NULL, NULL, '2027-01-05 06:44:36.171000', NULL, NULL),
    (9, 'note-1', NULL, 'note-1', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:36.630000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (10, 'note-2', NULL, 'note-2', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:36.630000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (11, 'note-3', NULL, 'note-3', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:36.630000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (12, 'note-4', NULL, 'note-4', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:36.630000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (13, 'note-5', NULL, 'note-5', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:39.530000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (14, 'note-6', NULL, 'note-6', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:39.530000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:36.511000', NULL, 0),
    (15, 'note-7', NULL, 'note-7', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:45:06.697000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0),
    (16, 'note-8', NULL, 'note-8', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:45:06.697000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0),
    (17, 'note-9', NULL, 'note-9', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:45:06.697000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0),
    (18, 'note-10', NULL, 'note-10', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:39.529000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0),
    (19, 'note-11', NULL, 'note-11', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:39.529000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0),
    (20, 'note-12', NULL, 'note-12', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:45:06.697000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:36.620000', NULL, 0);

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
INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, aggregate_version, comparison_version, applied_at) VALUES
    ('points', 'eu:a1-sent', 'a1-sent', NULL, 1, 1, '2027-01-05 06:44:35.132000');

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
    ('points', 'tenant:eu', 1, NULL, '2027-01-05 06:44:35.138000');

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
    (1, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:44:35.214000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'tenant:us', 1, '2027-01-05 06:45:09.186000', NULL, NULL, '2027-01-05 06:44:35.464000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (2, 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:44:35.214000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 2 of tenant:us came before version 1', 0, 'tenant:us', 2, '2027-01-06 06:44:35.479000', NULL, NULL, '2027-01-05 06:44:35.479000', CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB)),
    (3, 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:44:35.554000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', 'GAP', 'version 3 of tenant:eu came before version 2', 0, 'tenant:eu', 3, '2027-01-06 06:44:35.629000', NULL, NULL, '2027-01-05 06:44:35.629000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'points', '8f7f96ffa679c7e7133b2075b2ad38513f96df69d9ef32c80de836c714d8b98f', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:44:35.569000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 3 of tenant:us came before version 1', 0, 'tenant:us', 3, '2027-01-06 06:44:35.670000', NULL, NULL, '2027-01-05 06:44:35.670000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', 'b36b88b6-2c06-457f-b95f-766660ebcda2', '2056-12-28 06:44:34.997000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}"}],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"eu_event":{"name":"eu","rename":null},"us_event":{"name":"us","rename":null}}}'),
    ('verifier points', 'dde1ac52-3be8-43ba-8428-4c1173187a77', '2027-01-05 06:46:04.934000', ''),
    ('verification points', 'f1ab43e4-8e43-485e-8146-233e3522c435', '2027-01-12 06:44:34.955000', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\"eu\" eu_event available_at ":{"taken_at":{"secs":1799131474,"nanos":950000000},"newest":null,"gaps":[],"unlisted":0},"\"us\" us_event available_at ":{"taken_at":{"secs":1799131474,"nanos":950000000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":8021773640812705540}'),
    ('verification billing', '6e442a9e-d3f2-4bb8-83f5-58fbcd8ec6ff', '2027-01-12 06:44:35.146000', 'state {"verification":{"since":{"secs":1799131474,"nanos":965000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131474,"nanos":991000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131474,"nanos":991000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131474,"nanos":965000000},"end":{"secs":1799131474,"nanos":991000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799131474,"nanos":991000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":610717497373156360,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification mailer', 'b5a31184-bc16-4dfb-8a73-96ef1280f690', '2027-01-12 06:44:35.151000', 'state {"verification":{"since":{"secs":1799131474,"nanos":970000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131475,"nanos":15000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131475,"nanos":15000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131474,"nanos":970000000},"end":{"secs":1799131475,"nanos":15000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799131475,"nanos":15000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":2688748505137701007,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verifier billing', 'dde1ac52-3be8-43ba-8428-4c1173187a77', '2027-01-05 06:46:04.986000', ''),
    ('verifier mailer', 'dde1ac52-3be8-43ba-8428-4c1173187a77', '2027-01-05 06:46:05.014000', ''),
    ('destinations', '49c4b00c-71e6-4e84-9886-41f0ec608d4e', '2056-12-28 06:44:35.048000', 'state {"tables":[{"table":"eu_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:42899"}]},{"table":"us_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:42899"}]}]}');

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
    (10000000, 2670000000, 1799131470000000, 0, 0, 0, 0, 1, 4, 300, 1, 0, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 4, 300, 1, 0, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 4, 300, 1, 0, NULL, NULL);
