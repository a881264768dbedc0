-- Written by `cargo xtask dump` with release 7f712502. Do not edit.
-- Unix time: 1799131455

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
    (1, 'a1-sent', NULL, 'a', 1, 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:07.531000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:07.531000', '2027-01-05 06:44:07.689000', NULL),
    (2, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:07.880000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:07.880000', '2027-01-05 06:44:07.944000', NULL),
    (3, 'f1-delayed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f1-delayed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:34:07.991000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:07.991000', NULL, NULL),
    (4, 'f2-postponed', NULL, 'f', 1, 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 08:40:31.050000', NULL, '2027-01-05 08:40:31.050000', NULL, NULL, '2027-01-05 06:44:07.991000', NULL, 0),
    (5, 'd1-fails', NULL, 'd', 1, 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.483000', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:44:08.314000', NULL, 0),
    (6, 'd2-blocked', NULL, 'd', 1, 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:46:49.824000', NULL, '2027-01-05 07:46:49.824000', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:44:08.314000', NULL, 0),
    (7, 'mail-1-unavailable', NULL, 'mail-1-unavailable', 1, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.762000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (8, 'mail-2-unavailable', NULL, 'mail-2-unavailable', 1, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.764000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (9, 'mail-3-unavailable', NULL, 'mail-3-unavailable', 1, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.764000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (10, 'mail-4-unavailable', NULL, 'mail-4-unavailable', 1, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.762000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (11, 'mail-5-unavailable', NULL, 'mail-5-unavailable', 1, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.762000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (12, 'mail-6-unavailable', NULL, 'mail-6-unavailable', 1, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.762000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.539000', NULL, 0),
    (13, 'mail-7-unavailable', NULL, 'mail-7-unavailable', 1, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:38.807000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:08.750000', NULL, 0),
    (14, 'mail-8-unavailable', NULL, 'mail-8-unavailable', 1, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:38.807000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:08.750000', NULL, 0),
    (15, 'mail-9-unavailable', NULL, 'mail-9-unavailable', 1, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:11.486000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.750000', NULL, 0),
    (16, 'mail-10-unavailable', NULL, 'mail-10-unavailable', 1, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:38.807000', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:44:08.750000', NULL, 0),
    (17, 'mail-11-unavailable', NULL, 'mail-11-unavailable', 1, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:14.802000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.750000', NULL, 0),
    (18, 'mail-12-unavailable', NULL, 'mail-12-unavailable', 1, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 07:44:08.907000', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:44:08.750000', NULL, 0),
    (19, 'a2-new', NULL, 'a', 2, 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:15.234000', NULL, NULL, NULL, NULL, '2027-01-05 06:44:15.234000', NULL, NULL);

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
    (1, 'a1-sent', '39669fec8d5cfc4e3e5472e918f851be', 'relay', '2027-01-05 06:44:07.673000', '2027-01-05 06:44:07.688000', 'confirmed', NULL),
    (2, 'b1-parked', 'cea67699fc99a36bd296b15ef684af88', 'relay', '2027-01-05 06:44:07.801000', '2027-01-05 06:44:07.804000', 'confirmed', NULL),
    (3, 'b2-early', 'cea67699fc99a36bd296b15ef684af88', 'relay', '2027-01-05 06:44:07.801000', '2027-01-05 06:44:07.806000', 'confirmed', NULL),
    (4, 'twin', 'c5d3981c8131168fa0dd468f5b98f5e4', 'relay', '2027-01-05 06:44:07.886000', '2027-01-05 06:44:07.888000', 'confirmed', NULL),
    (5, 'twin', '4eea5e89b42d3ccac7cd6551e7eeeb88', 'relay', '2027-01-05 06:44:07.942000', '2027-01-05 06:44:07.944000', 'confirmed', NULL),
    (6, 'c1-rejected', '99a2af9827f1784847856bd450cb85ed', 'relay', '2027-01-05 06:44:08.144000', '2027-01-05 06:44:08.152000', 'retry', 'the handler failed with status 422'),
    (7, 'c1-rejected', '0560dc57662e6ae41fd001182ff122f7', 'relay', '2027-01-05 06:44:08.225000', '2027-01-05 06:44:08.232000', 'dead', 'the handler failed with status 422'),
    (8, 'd1-fails', '4d57d023940629faec9e373fbaea8a34', 'relay', '2027-01-05 06:44:08.375000', '2027-01-05 06:44:08.383000', 'released', 'the handler failed with status 500'),
    (9, 'e1-sent', '91bac792d594465f482cf573d2d3d8ae', 'relay', '2027-01-05 06:44:08.482000', '2027-01-05 06:44:08.488000', 'confirmed', NULL),
    (10, 'mail-1-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.662000', 'released', 'the handler failed with status 503'),
    (11, 'mail-4-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.662000', 'released', 'the handler failed with status 503'),
    (12, 'mail-5-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.662000', 'released', 'the handler failed with status 503'),
    (13, 'mail-6-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.662000', 'released', 'the handler failed with status 503'),
    (14, 'mail-2-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.663000', 'released', 'the handler failed with status 503'),
    (15, 'mail-3-unavailable', 'e213a65c3fb2e9f1970e366f52cd9fb7', 'relay', '2027-01-05 06:44:08.632000', '2027-01-05 06:44:08.663000', 'released', 'the handler failed with status 503'),
    (16, 'mail-12-unavailable', 'dc4094ad642aa548ed86b896352794c3', 'relay', '2027-01-05 06:44:08.799000', '2027-01-05 06:44:08.807000', 'released', 'the handler failed with status 503'),
    (17, 'note-5', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (18, 'note-6', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (19, 'note-1', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (20, 'note-2', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (21, 'note-3', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (22, 'note-4', 'ac1473c44494c90a1baba84a20e7f4e2', 'relay', '2027-01-05 06:44:08.925000', '2027-01-05 06:44:08.937000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (23, 'mail-9-unavailable', '289004bc6a8e4b1fa786fb6a7f4644f4', 'relay', '2027-01-05 06:44:11.371000', '2027-01-05 06:44:11.386000', 'released', 'the handler failed with status 503'),
    (24, 'note-10', '00d21575fc2c7101b57052cfa8c504a4', 'relay', '2027-01-05 06:44:11.453000', '2027-01-05 06:44:11.472000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    (25, 'mail-11-unavailable', 'a4d033195914114b234b2ab71f24e9dc', 'relay', '2027-01-05 06:44:14.683000', '2027-01-05 06:44:14.702000', 'released', 'the handler failed with status 503'),
    (26, 'note-12', 'a29fa31d350b5702c110d68d1c3730d1', 'relay', '2027-01-05 06:44:15.110000', '2027-01-05 06:44:15.121000', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")');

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
    ('outbox us_event', 'annex Noted {event_type}', '2027-01-05 06:44:08.922000', '2027-01-05 06:44:20.117000', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:15.137000', NULL);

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
    ('d1-fails', 'eu_event', 'billing', NULL, '20a3b030d10f6d78588f35fa894fa0e6', '2027-01-05 06:44:08.379000', '2027-01-05 06:44:08.381000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('mail-5-unavailable', 'eu_event', 'mailer', NULL, 'a850c42953a38a18490edbc2ced813d8', '2027-01-05 06:44:08.636000', '2027-01-05 06:44:08.647000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '42849a582993d21d204f5fd00a76516bf08f2e3a8668fc637e8854a48e20f752'),
    ('mail-1-unavailable', 'eu_event', 'mailer', NULL, '5a4a6e0dd9eae5344bcc7c6ea5e5b6d4', '2027-01-05 06:44:08.638000', '2027-01-05 06:44:08.648000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '94257c52acc1feb6026a4c60f1241240f97a698ac140f7d3acd4ac493bf47060'),
    ('mail-2-unavailable', 'eu_event', 'mailer', NULL, 'abdc08f17a3b081b6cbb457763afe864', '2027-01-05 06:44:08.638000', '2027-01-05 06:44:08.654000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '20827f5535f410554fda1bb3f1d2094bbaa8df8a98f9489b5902c4a40bd68093'),
    ('mail-3-unavailable', 'eu_event', 'mailer', NULL, 'e9292b5c2e108a5f22c8fe233936ac0f', '2027-01-05 06:44:08.638000', '2027-01-05 06:44:08.658000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c8da6464393498fdab9816ac6e80306b053651f1644c981b196423dfe8a462d3'),
    ('mail-4-unavailable', 'eu_event', 'mailer', NULL, 'ae82d56786e53e81eb4de9968db61d9c', '2027-01-05 06:44:08.638000', '2027-01-05 06:44:08.650000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'c51fc66d74e4613332c3a5077695e0ddaf76160595840d08a0add811666750bf'),
    ('mail-6-unavailable', 'eu_event', 'mailer', NULL, '1c685898eb8e0599e9a3612570c1311b', '2027-01-05 06:44:08.640000', '2027-01-05 06:44:08.649000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '8354c64e35af6c1d87f8f8ff30e08eed8bf6b862d8909c6e57ffc0df9e293a5f'),
    ('mail-12-unavailable', 'eu_event', 'mailer', NULL, 'f10d4f985dfb2e83806fb443cf82d237', '2027-01-05 06:44:08.803000', '2027-01-05 06:44:08.805000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '10fcd04e900ccf3463053ba86e563f0864c8f902cbea02ffb8156d16e123b6ba'),
    ('mail-9-unavailable', 'eu_event', 'mailer', NULL, '457b8ba70c88fa578f37612d7de054ce', '2027-01-05 06:44:11.379000', '2027-01-05 06:44:11.382000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, '3e1049cbe05db3142ac4a9cd2287bc14d04a36bfef3ad380a053fe8bce65859d'),
    ('mail-11-unavailable', 'eu_event', 'mailer', NULL, 'bcf3f6dcb9c77308364f9c991334f667', '2027-01-05 06:44:14.689000', '2027-01-05 06:44:14.697000', NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL, NULL, 'ae9dd5046d5ec738b921036fb6277cf8ee9f1a0f39d8697e083f44245fd484d4');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', 422, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:08.233000', '2027-01-05 06:44:08.233000', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', 200, NULL, NULL, NULL, 0, NULL, NULL, 0, '2027-01-05 06:44:08.489000', '2027-01-05 06:44:08.489000', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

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
    (1, 'b1-parked', NULL, 'b', 1, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:07.771000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:07.771000', '2027-01-05 06:44:07.804000', NULL),
    (2, 'b2-early', NULL, 'b', 2, 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:07.771000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:07.771000', '2027-01-05 06:44:07.806000', NULL),
    (3, 'twin', NULL, 'twin', 3, 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:07.882000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:07.882000', '2027-01-05 06:44:07.888000', NULL),
    (4, 'c1-rejected', NULL, 'c', 1, 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', 2, '2027-01-05 06:44:08.099000', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:44:08.099000', NULL, 0),
    (5, 'c2-blocked', NULL, 'c', 1, 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', 0, '2027-01-05 06:44:41.631000', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:44:08.099000', NULL, 0),
    (6, 'e1-sent', NULL, 'e', 1, 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', 1, '2027-01-05 06:44:08.423000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:44:08.423000', '2027-01-05 06:44:08.488000', NULL),
    (7, 'e2-hangs', NULL, 'e', 1, 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:44:08.423000', '91bac792d594465f482cf573d2d3d8ae', '2027-01-05 07:44:08.482000', NULL, NULL, '2027-01-05 06:44:08.423000', NULL, NULL),
    (8, 'e3-blocked', NULL, 'e', 1, 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', 1, '2027-01-05 06:44:08.423000', '91bac792d594465f482cf573d2d3d8ae', '2027-01-05 07:44:08.482000', NULL, NULL, '2027-01-05 06:44:08.423000', NULL, NULL),
    (9, 'note-1', NULL, 'note-1', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:09.037000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:08.862000', NULL, 0),
    (10, 'note-2', NULL, 'note-2', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:09.037000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:08.862000', NULL, 0),
    (11, 'note-3', NULL, 'note-3', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:09.037000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:08.862000', NULL, 0),
    (12, 'note-4', NULL, 'note-4', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 07:44:09.037000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:08.862000', NULL, 0),
    (13, 'note-5', NULL, 'note-5', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:16.253000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.862000', NULL, 0),
    (14, 'note-6', NULL, 'note-6', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:40.785000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.862000', NULL, 0),
    (15, 'note-7', NULL, 'note-7', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:17.013000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.970000', NULL, 0),
    (16, 'note-8', NULL, 'note-8', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:17.013000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.970000', NULL, 0),
    (17, 'note-9', NULL, 'note-9', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:52.621000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.970000', NULL, 0),
    (18, 'note-10', NULL, 'note-10', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:15.767000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.970000', NULL, 0),
    (19, 'note-11', NULL, 'note-11', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 0, '2027-01-05 06:44:15.767000', NULL, NULL, 'released', 'the route''s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:44:08.970000', NULL, 0),
    (20, 'note-12', NULL, 'note-12', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', 1, '2027-01-05 06:44:17.012000', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:44:08.970000', NULL, 0);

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
    ('points', 'eu:a1-sent', 'a1-sent', NULL, 1, 1, '2027-01-05 06:44:07.703000');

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
    ('points', 'tenant:eu', 1, NULL, '2027-01-05 06:44:07.705000');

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
    (1, 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:44:07.771000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', 1, 'tenant:us', 1, '2027-01-05 06:44:47.294000', NULL, NULL, '2027-01-05 06:44:07.863000', CAST('{"name": "b1-parked", "account": "late", "amount": 10}' AS BLOB)),
    (2, 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:44:07.771000Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 2 of tenant:us came before version 1', 0, 'tenant:us', 2, '2027-01-06 06:44:07.865000', NULL, NULL, '2027-01-05 06:44:07.865000', CAST('{"name": "b2-early", "account": "open", "amount": 10}' AS BLOB)),
    (3, 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:44:07.882000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', 'GAP', 'version 3 of tenant:us came before version 1', 0, 'tenant:us', 3, '2027-01-06 06:44:07.898000', NULL, NULL, '2027-01-05 06:44:07.898000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB)),
    (4, 'points', 'aaa161e91969c83f9bc317c0b6e55683e19586851a5348b8e4c34f1bb5098e9e', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:44:07.880000Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', 'GAP', 'version 3 of tenant:eu came before version 2', 0, 'tenant:eu', 3, '2027-01-06 06:44:07.972000', NULL, NULL, '2027-01-05 06:44:07.972000', CAST('{"name": "twin", "account": "open", "amount": 10}' AS BLOB));

CREATE TABLE "consign_process" (
    "subject" VARCHAR(128) NOT NULL,
    "holder" VARCHAR(64) NOT NULL,
    "held_until" TEXT NOT NULL,
    "facts" TEXT NOT NULL,
    PRIMARY KEY ("subject")
);
INSERT INTO consign_process (subject, holder, held_until, facts) VALUES
    ('consumers', '0b928d35-a79e-415b-857a-5a89a897dae2', '2056-12-28 06:44:07.600000', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}"}],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"eu_event":{"name":"eu","rename":null},"us_event":{"name":"us","rename":null}}}'),
    ('verification points', '98b80147-914a-409a-ab3e-3598eb686901', '2027-01-12 06:44:07.685000', 'state {"verification":{"since":{"secs":1799131447,"nanos":583000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131447,"nanos":617000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131447,"nanos":617000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131447,"nanos":583000000},"end":{"secs":1799131447,"nanos":617000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799131447,"nanos":617000000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5988343555443254760,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification billing', 'bd2e1bfe-fdc6-4c4d-8e6e-48551dd537e9', '2027-01-12 06:44:07.710000', 'state {"verification":{"since":{"secs":1799131447,"nanos":591000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:44:07.531000","event_id":"a1-sent"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799131447,"nanos":591000000},"sent_before":{"secs":1799131447,"nanos":705602982},"checked_at":{"secs":1799131447,"nanos":642000000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799131447,"nanos":642000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131447,"nanos":642000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131447,"nanos":591000000},"end":{"secs":1799131447,"nanos":642000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799131447,"nanos":642000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":610717497373156360,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification mailer', 'c9b877bc-c608-45ff-aa95-56b7d1842864', '2027-01-12 06:44:07.687000', 'state {"verification":{"since":{"secs":1799131447,"nanos":592000000},"ledgers":{"\"eu\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131447,"nanos":636000000},"is_starting":false,"wasted_rows":0},"\"us\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799131447,"nanos":636000000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799131447,"nanos":592000000},"end":{"secs":1799131447,"nanos":636000000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799131447,"nanos":636000000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":2688748505137701007,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verifier points', '52272669-41a5-4155-8c24-ac90c899b014', '2027-01-05 06:45:37.606000', ''),
    ('verifier billing', 'b62eef8f-1f92-4871-9d86-22913f094d41', '2027-01-05 06:45:37.625000', ''),
    ('verifier mailer', '52272669-41a5-4155-8c24-ac90c899b014', '2027-01-05 06:45:37.635000', '');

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
    (10000000, 2650000000, 1799131450000000, 0, 0, 0, 0, 1, 4, 175, 1, 0, NULL, NULL),
    (300000000, 24000000000, 1799131200000000, 0, 0, 0, 0, 1, 4, 175, 1, 0, NULL, NULL),
    (3600000000, 453600000000, 1799128800000000, 0, 0, 0, 0, 1, 4, 175, 1, 0, NULL, NULL);
