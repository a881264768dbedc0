-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474808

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
    (1, 'a1-sent', NULL, 'a', 1, 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:40.754000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:40.754000', '2027-01-09 06:06:41.573000', NULL),
    (2, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:42.044000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:42.044000', '2027-01-09 06:06:42.098000', NULL),
    (3, 'f1-fails', NULL, 'f', 1, 'Billed', NULL, '{"name": "f1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:42.550000', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:06:42.325000', NULL, 0),
    (4, 'f2-postponed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 07:09:23.480000', NULL, '2027-01-09 07:09:23.480000', NULL, NULL, '2027-01-09 06:06:42.325000', NULL, 0),
    (5, 'd1-fails', NULL, 'd', 1, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.156000', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:06:42.945000', NULL, 0),
    (6, 'd2-blocked', NULL, 'd', 1, 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 07:09:23.480000', NULL, '2027-01-09 07:09:23.480000', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:06:42.945000', NULL, 0),
    (7, 'mail-1-unavailable', NULL, 'mail-1-unavailable', 1, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.806000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (8, 'mail-2-unavailable', NULL, 'mail-2-unavailable', 1, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.783000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (9, 'mail-3-unavailable', NULL, 'mail-3-unavailable', 1, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.806000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (10, 'mail-4-unavailable', NULL, 'mail-4-unavailable', 1, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.806000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (11, 'mail-5-unavailable', NULL, 'mail-5-unavailable', 1, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.806000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (12, 'mail-6-unavailable', NULL, 'mail-6-unavailable', 1, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:43.806000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.313000', NULL, 0),
    (13, 'mail-7-unavailable', NULL, 'mail-7-unavailable', 1, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.241000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (14, 'mail-8-unavailable', NULL, 'mail-8-unavailable', 1, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.241000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (15, 'mail-9-unavailable', NULL, 'mail-9-unavailable', 1, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.231000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (16, 'mail-10-unavailable', NULL, 'mail-10-unavailable', 1, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.241000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (17, 'mail-11-unavailable', NULL, 'mail-11-unavailable', 1, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.241000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (18, 'mail-12-unavailable', NULL, 'mail-12-unavailable', 1, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.241000', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:43.831000', NULL, 0),
    (19, 'a2-new', NULL, 'a', 2, 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:06:48.078000', NULL, NULL, NULL, NULL, '2027-01-09 06:06:48.078000', NULL, NULL);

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
    (1, 'a1-sent', '47e39c1ebc1817ea699fc4ad5bf483c2', 'relay', '2027-01-09 06:06:41.432000', '2027-01-09 06:06:41.567000', 'confirmed', NULL),
    (2, 'b1-parked', '6edcde92318a0ef86dc9ad5cd797f57e', 'relay', '2027-01-09 06:06:41.768000', '2027-01-09 06:06:41.802000', 'confirmed', NULL),
    (3, 'b2-early', '6edcde92318a0ef86dc9ad5cd797f57e', 'relay', '2027-01-09 06:06:41.768000', '2027-01-09 06:06:41.818000', 'confirmed', NULL),
    (4, 'twin', 'eaa4f1510ec652cf3eb5b6ee2aa718fe', 'relay', '2027-01-09 06:06:42.080000', '2027-01-09 06:06:42.098000', 'confirmed', NULL),
    (5, 'twin', 'aab003f9344745ecd9215fea9c877497', 'relay', '2027-01-09 06:06:42.161000', '2027-01-09 06:06:42.183000', 'confirmed', NULL),
    (6, 'f1-fails', '10348a3cd573633dce48cfc3d9cec03c', 'relay', '2027-01-09 06:06:42.374000', '2027-01-09 06:06:42.448000', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    (7, 'c1-rejected', '70fbd26209f8ffab34c8d41401b70c7b', 'relay', '2027-01-09 06:06:42.653000', '2027-01-09 06:06:42.701000', 'retry', 'the handler failed with status 422'),
    (8, 'c1-rejected', '636cc65f0cad62c09fe5ed6182a4ad2c', 'relay', '2027-01-09 06:06:42.782000', '2027-01-09 06:06:42.860000', 'dead', 'the handler failed with status 422'),
    (9, 'd1-fails', 'fadb9a8e650642460288213d5b159073', 'relay', '2027-01-09 06:06:42.988000', '2027-01-09 06:06:43.052000', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    (10, 'e1-sent', '8c9d2b1c3e3f8d2223490f247cbc0747', 'relay', '2027-01-09 06:06:43.135000', '2027-01-09 06:06:43.168000', 'confirmed', NULL),
    (11, 'mail-2-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.683000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (12, 'mail-1-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.705000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (13, 'mail-3-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.705000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (14, 'mail-4-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.705000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (15, 'mail-5-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.705000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (16, 'mail-6-unavailable', 'd6c96b78012408b256a60fbb0695f23c', 'relay', '2027-01-09 06:06:43.393000', '2027-01-09 06:06:43.705000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (17, 'mail-9-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.130000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (18, 'mail-10-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.136000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (19, 'mail-11-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.136000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (20, 'mail-12-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.136000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (21, 'mail-7-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.136000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (22, 'mail-8-unavailable', '7a5f2a068bfe2fac78b2fd1798a6cbec', 'relay', '2027-01-09 06:06:43.927000', '2027-01-09 06:06:44.136000', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    (23, 'note-5', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.144000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (24, 'note-6', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.145000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (25, 'note-1', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.145000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (26, 'note-2', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.145000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (27, 'note-3', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.145000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (28, 'note-4', '5093d605de72f7c1e0cc349b666c9f39', 'relay', '2027-01-09 06:06:44.075000', '2027-01-09 06:06:44.145000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (29, 'note-10', '56201c3603c9de0a96e5c99cde43f52c', 'relay', '2027-01-09 06:06:46.716000', '2027-01-09 06:06:46.748000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")');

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
    ('outbox us_event', 'annex Noted {event_type}', '2027-01-09 06:06:44.074000', '2027-01-09 06:06:49.392000', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:46.756000', NULL);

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
    ('f1-fails', 'eu_event', 'billing', NULL, '8926f6fae0387efe3f8c5862eaa690f2', '2027-01-09 06:06:42.415000', '2027-01-09 06:06:42.434000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '28417a3e8a35e601059c1a377d610bb0e048499eb88f3d1af1ffc1e192cfd0fc'),
    ('d1-fails', 'eu_event', 'billing', NULL, 'bfc6c38ba543a3642162a3d64e60ce86', '2027-01-09 06:06:43.024000', '2027-01-09 06:06:43.042000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('mail-1-unavailable', 'eu_event', 'mailer', NULL, '7ecb36da74901e2201e87ebd99c66ba2', '2027-01-09 06:06:43.422000', '2027-01-09 06:06:43.574000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '94257c52acc1feb6026a4c60f1241240f97a698ac140f7d3acd4ac493bf47060'),
    ('mail-2-unavailable', 'eu_event', 'mailer', NULL, '1b5797c5f3ae80d547d1e4ab3f8e6c77', '2027-01-09 06:06:43.422000', '2027-01-09 06:06:43.536000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '20827f5535f410554fda1bb3f1d2094bbaa8df8a98f9489b5902c4a40bd68093'),
    ('mail-3-unavailable', 'eu_event', 'mailer', NULL, 'b02768166ccf3073904e07451905c489', '2027-01-09 06:06:43.422000', '2027-01-09 06:06:43.638000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c8da6464393498fdab9816ac6e80306b053651f1644c981b196423dfe8a462d3'),
    ('mail-4-unavailable', 'eu_event', 'mailer', NULL, '2a8bba7076be4563b563f4ba19a76b18', '2027-01-09 06:06:43.422000', '2027-01-09 06:06:43.612000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c51fc66d74e4613332c3a5077695e0ddaf76160595840d08a0add811666750bf'),
    ('mail-5-unavailable', 'eu_event', 'mailer', NULL, 'a91cea12602f5b245a93265c196eeffd', '2027-01-09 06:06:43.425000', '2027-01-09 06:06:43.587000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '42849a582993d21d204f5fd00a76516bf08f2e3a8668fc637e8854a48e20f752'),
    ('mail-6-unavailable', 'eu_event', 'mailer', NULL, '8207a3ef6ea46241e3ba744205944cb6', '2027-01-09 06:06:43.425000', '2027-01-09 06:06:43.554000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8354c64e35af6c1d87f8f8ff30e08eed8bf6b862d8909c6e57ffc0df9e293a5f'),
    ('mail-9-unavailable', 'eu_event', 'mailer', NULL, '2317da8357df7573c98faa9845c07061', '2027-01-09 06:06:43.947000', '2027-01-09 06:06:44.045000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '3e1049cbe05db3142ac4a9cd2287bc14d04a36bfef3ad380a053fe8bce65859d'),
    ('mail-10-unavailable', 'eu_event', 'mailer', NULL, 'ac0b35dea647586600cca737a6b12526', '2027-01-09 06:06:43.988000', '2027-01-09 06:06:44.109000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '15f7cb0c5f59a1bc95693002f426303337b811f7c346a529524cdd1ad470bb5d'),
    ('mail-11-unavailable', 'eu_event', 'mailer', NULL, 'dd7b8f44c0179a977010ed4fd705fbe5', '2027-01-09 06:06:43.988000', '2027-01-09 06:06:44.115000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'ae9dd5046d5ec738b921036fb6277cf8ee9f1a0f39d8697e083f44245fd484d4'),
    ('mail-12-unavailable', 'eu_event', 'mailer', NULL, '5c99142b8487030860db6912e00167e2', '2027-01-09 06:06:43.988000', '2027-01-09 06:06:44.104000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '10fcd04e900ccf3463053ba86e563f0864c8f902cbea02ffb8156d16e123b6ba'),
    ('mail-7-unavailable', 'eu_event', 'mailer', NULL, '0672a18b1cf65ebe33a9fe3e27e2b2e8', '2027-01-09 06:06:43.988000', '2027-01-09 06:06:44.125000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'a2965359ee1d96930d65cefa7beb73d525973b88105c8268a4e851fa475c6e6e'),
    ('mail-8-unavailable', 'eu_event', 'mailer', NULL, 'b2b0a344958646a0f23797ddfbc8d769', '2027-01-09 06:06:43.989000', '2027-01-09 06:06:44.081000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'bd90bf61897aefec77956d3f6fdc4e3b29191d6c8b08207fbfa83f61124e32bb');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:06:42.881000', '2027-01-09 06:06:42.881000', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', 204, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-09 06:06:43.176000', '2027-01-09 06:06:43.176000', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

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
    (1, 'b1-parked', NULL, 'b', 1, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:41.660000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:41.660000', '2027-01-09 06:06:41.802000', NULL),
    (2, 'b2-early', NULL, 'b', 2, 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:41.660000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:41.660000', '2027-01-09 06:06:41.819000', NULL),
    (3, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:42.060000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:42.060000', '2027-01-09 06:06:42.185000', NULL),
    (4, 'c1-rejected', NULL, 'c', 1, 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-09 06:06:42.613000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:06:42.613000', NULL, 0),
    (5, 'c2-blocked', NULL, 'c', 1, 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-09 06:07:15.706000', NULL, NULL, NULL, NULL, '2027-01-09 06:06:42.613000', NULL, 0),
    (6, 'e1-sent', NULL, 'e', 1, 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-09 06:06:43.111000', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:43.111000', '2027-01-09 06:06:43.168000', NULL),
    (7, 'e2-hangs', NULL, 'e', 1, 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-09 06:06:43.111000', '8c9d2b1c3e3f8d2223490f247cbc0747', '2027-01-09 07:06:43.135000', NULL, NULL, '2027-01-09 06:06:43.111000', NULL, NULL),
    (8, 'e3-blocked', NULL, 'e', 1, 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-09 06:06:43.111000', '8c9d2b1c3e3f8d2223490f247cbc0747', '2027-01-09 07:06:43.135000', NULL, NULL, '2027-01-09 06:06:43.111000', NULL, NULL),
    (9, 'note-1', NULL, 'note-1', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.246000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:43.853000', NULL, 0),
    (10, 'note-2', NULL, 'note-2', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.246000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:43.853000', NULL, 0),
    (11, 'note-3', NULL, 'note-3', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.246000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:43.853000', NULL, 0),
    (12, 'note-4', NULL, 'note-4', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 07:06:44.246000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:43.853000', NULL, 0),
    (13, 'note-5', NULL, 'note-5', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 06:06:48.320000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:43.853000', NULL, 0),
    (14, 'note-6', NULL, 'note-6', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 06:07:11.735000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:43.853000', NULL, 0),
    (15, 'note-7', NULL, 'note-7', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-09 06:06:50.762000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:44.206000', NULL, 0),
    (16, 'note-8', NULL, 'note-8', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-09 06:07:06.381000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:44.206000', NULL, 0),
    (17, 'note-9', NULL, 'note-9', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-09 06:07:06.381000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:44.206000', NULL, 0),
    (18, 'note-10', NULL, 'note-10', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-09 06:06:48.591000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:44.206000', NULL, 0),
    (19, 'note-11', NULL, 'note-11', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-09 06:06:48.324000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:44.206000', NULL, 0),
    (20, 'note-12', NULL, 'note-12', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-09 06:06:50.326000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:44.206000', NULL, 0);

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
    ('points', 'eu:a1-sent', 'a1-sent', NULL, 1, 1, '2027-01-09 06:06:41.551000');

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
    ('points', 'tenant:eu', 1, NULL, '2027-01-09 06:06:41.561000');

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
    (1, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-09T06:06:41.660000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'tenant:us', 1, '2027-01-09 06:07:33.399000', NULL, NULL, '2027-01-09 06:06:41.938000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (2, 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-09T06:06:41.660000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 2 of tenant:us came before version 1', 0, 'tenant:us', 2, '2027-01-10 06:06:41.955000', NULL, NULL, '2027-01-09 06:06:41.955000', CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB)),
    (3, 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-09T06:06:42.044000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', 'GAP', 'version 3 of tenant:eu came before version 2', 0, 'tenant:eu', 3, '2027-01-10 06:06:42.258000', NULL, NULL, '2027-01-09 06:06:42.258000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'points', '8f7f96ffa679c7e7133b2075b2ad38513f96df69d9ef32c80de836c714d8b98f', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-09T06:06:42.060000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 3 of tenant:us came before version 1', 0, 'tenant:us', 3, '2027-01-10 06:06:42.281000', NULL, NULL, '2027-01-09 06:06:42.281000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '06eab5b5-93e5-43da-9673-509de8451fa5', '2057-01-01 06:06:41.230000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"eu_event":{"name":"eu","rename":null},"us_event":{"name":"us","rename":null}}}'),
    ('verification points', '869e46a5-615d-48c4-94a4-bc9372a57f9e', '2027-04-09 06:06:41.479000', 'state {"verification":{"since":{"secs":1799474801,"nanos":105000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":170000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":170000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474801,"nanos":105000000},"end":{"secs":1799474801,"nanos":170000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799474801,"nanos":170000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5988343555443254760,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification billing', '9999b8fd-b858-465d-9dad-a25012f23fc5', '2027-04-09 06:06:41.489000', 'state {"verification":{"since":{"secs":1799474801,"nanos":120000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":225000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":225000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474801,"nanos":120000000},"end":{"secs":1799474801,"nanos":225000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799474801,"nanos":225000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":610717497373156360,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification mailer', '0cf9dc0a-5be1-499b-929f-ea7ad92af6de', '2027-04-09 06:06:41.493000', 'state {"verification":{"since":{"secs":1799474801,"nanos":124000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":281000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474801,"nanos":281000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474801,"nanos":124000000},"end":{"secs":1799474801,"nanos":281000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799474801,"nanos":281000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":2688748505137701007,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verifier points', '2ac15abc-6456-4c45-b80f-56f0f3486f2b', '2027-01-09 06:08:11.146000', ''),
    ('destinations', 'fcf04c90-8b1a-4079-928b-f3f01b3ab62e', '2057-01-01 06:06:41.174000', 'state {"tables":[{"table":"eu_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:36833"}]},{"table":"us_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:36833"}]}]}'),
    ('verifier billing', '2ac15abc-6456-4c45-b80f-56f0f3486f2b', '2027-01-09 06:08:11.208000', ''),
    ('verifier mailer', '2ac15abc-6456-4c45-b80f-56f0f3486f2b', '2027-01-09 06:08:11.252000', ''),
    ('ordered eu_event', 'relay', '2058-09-17 07:53:21.355000', ''),
    ('ordered us_event', 'relay', '2058-09-17 07:53:21.536000', '');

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
    (10000000, 400000000, 1799474800000000, 0, 0, 0, 0, 1, 4, 811, 1, 0, NULL, NULL),
    (300000000, 21900000000, 1799474700000000, 0, 0, 0, 0, 1, 4, 811, 1, 0, NULL, NULL),
    (3600000000, 194400000000, 1799474400000000, 0, 0, 0, 0, 1, 4, 811, 1, 0, NULL, NULL);
