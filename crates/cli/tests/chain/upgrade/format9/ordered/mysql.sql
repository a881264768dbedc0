-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130218

CREATE TABLE `account` (
  `id` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO account (`id`) VALUES
    ('open');

CREATE TABLE `consign_attempt` (
  `attempt_id` bigint NOT NULL AUTO_INCREMENT,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `lease_token` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `relay` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `started_at` datetime(6) DEFAULT NULL,
  `recorded_at` datetime(6) NOT NULL,
  `outcome` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`attempt_id`),
  KEY `idx_event` (`event_id`),
  KEY `idx_outcome` (`outcome`,`recorded_at`)
) ENGINE=InnoDB AUTO_INCREMENT=22 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'c1-rejected', 'edf11137a5fba816610ae00923d5e614', 'relay', '2027-01-05 06:23:36.799307', '2027-01-05 06:23:36.807487', 'retry', 'the handler failed with status 422'),
    ('2', 'c1-rejected', '13efa3811d826989df7e12688efc34b2', 'relay', '2027-01-05 06:23:36.976629', '2027-01-05 06:23:36.983253', 'dead', 'the handler failed with status 422'),
    ('3', 'd1-fails', '40b9889c3f6b3486464fbdba72688505', 'relay', '2027-01-05 06:23:37.127960', '2027-01-05 06:23:37.139843', 'released', 'the handler failed with status 500'),
    ('4', 'mail-1-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.597146', 'released', 'the handler failed with status 503'),
    ('5', 'mail-3-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.597146', 'released', 'the handler failed with status 503'),
    ('6', 'mail-4-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.597146', 'released', 'the handler failed with status 503'),
    ('7', 'mail-5-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.597146', 'released', 'the handler failed with status 503'),
    ('8', 'mail-6-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.597146', 'released', 'the handler failed with status 503'),
    ('11', 'mail-2-unavailable', '3d445641cd799bff65cd2da3080ef03f', 'relay', '2027-01-05 06:23:37.584194', '2027-01-05 06:23:37.598635', 'released', 'the handler failed with status 503'),
    ('12', 'note-5', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.888207', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('13', 'note-6', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.888207', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('15', 'note-1', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.889218', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('16', 'note-2', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.889218', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('17', 'note-3', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.889218', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('18', 'note-4', '6d97c67de9d7b4c46d805e1886e492a8', 'relay', '2027-01-05 06:23:37.877572', '2027-01-05 06:23:37.889218', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")');

CREATE TABLE `consign_audit` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `action` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_conflict` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(512) COLLATE utf8mb4_0900_bin NOT NULL,
  `content_digest` char(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `existing_event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `comparison` text COLLATE utf8mb4_0900_bin NOT NULL,
  `existing` text COLLATE utf8mb4_0900_bin NOT NULL,
  `message_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `message_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `source` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `headers` mediumtext COLLATE utf8mb4_0900_bin,
  `payload` mediumblob NOT NULL,
  `payload_bytes` bigint NOT NULL,
  `existing_payload` mediumblob,
  `existing_payload_bytes` bigint DEFAULT NULL,
  `count` bigint NOT NULL,
  `first_seen_at` datetime(6) NOT NULL,
  `last_seen_at` datetime(6) NOT NULL,
  `resolved_at` datetime(6) DEFAULT NULL,
  `resolution` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`consumer_name`,`business_key`,`content_digest`),
  UNIQUE KEY `idx_id` (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_dead_delivery` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `content_digest` char(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `message_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `message_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `source` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `reason` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `attempts` int DEFAULT NULL,
  `headers` mediumtext COLLATE utf8mb4_0900_bin,
  `payload` longblob NOT NULL,
  `payload_bytes` bigint NOT NULL,
  `count` bigint NOT NULL,
  `first_seen_at` datetime(6) NOT NULL,
  `last_seen_at` datetime(6) NOT NULL,
  `resolved_at` datetime(6) DEFAULT NULL,
  `resolution` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`consumer_name`,`content_digest`),
  UNIQUE KEY `idx_id` (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_discrepancy` (
  `check_name` varchar(200) COLLATE utf8mb4_0900_bin NOT NULL,
  `line` bigint NOT NULL,
  `kind` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `place` varchar(16) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `first_seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`check_name`,`line`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_effect_doubt` (
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `destination` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `effect_key` varchar(36) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `token` varchar(32) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `doubtful_since` datetime(6) DEFAULT NULL,
  `quiet_since` datetime(6) DEFAULT NULL,
  `outcome` varchar(16) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `learnt_by` varchar(8) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `status` smallint DEFAULT NULL,
  `reference` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `request_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `body` mediumblob,
  `body_cut` tinyint(1) NOT NULL DEFAULT '0',
  `follow_up` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `second_reference` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `digest` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`event_id`,`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_effect_doubt (`event_id`, `outbox`, `destination`, `effect_key`, `token`, `doubtful_since`, `quiet_since`, `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `follow_up`, `second_reference`, `digest`) VALUES
    ('d1-fails', 'eu_event', 'billing', NULL, '146c2cce7177adb65619936ed6884ab8', '2027-01-05 06:23:37.132689', '2027-01-05 06:23:37.137843', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('mail-1-unavailable', 'eu_event', 'mailer', NULL, '1c34771c87a6274d837db5d9ddb9ee3e', '2027-01-05 06:23:37.591193', '2027-01-05 06:23:37.593616', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '94257c52acc1feb6026a4c60f1241240f97a698ac140f7d3acd4ac493bf47060'),
    ('mail-2-unavailable', 'eu_event', 'mailer', NULL, 'd9382f8617aee6a89de7d7552df8cc23', '2027-01-05 06:23:37.591193', '2027-01-05 06:23:37.597766', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '20827f5535f410554fda1bb3f1d2094bbaa8df8a98f9489b5902c4a40bd68093'),
    ('mail-3-unavailable', 'eu_event', 'mailer', NULL, '7ffb4fdc09d0a874830764191aede3bc', '2027-01-05 06:23:37.591193', '2027-01-05 06:23:37.595199', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'c8da6464393498fdab9816ac6e80306b053651f1644c981b196423dfe8a462d3'),
    ('mail-4-unavailable', 'eu_event', 'mailer', NULL, 'ddea380aa8c2f99238f866925d930d27', '2027-01-05 06:23:37.591193', '2027-01-05 06:23:37.595708', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'c51fc66d74e4613332c3a5077695e0ddaf76160595840d08a0add811666750bf'),
    ('mail-5-unavailable', 'eu_event', 'mailer', NULL, 'eb2f90a4c8f4d9876b2ee1bf654b0fac', '2027-01-05 06:23:37.588650', '2027-01-05 06:23:37.590846', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '42849a582993d21d204f5fd00a76516bf08f2e3a8668fc637e8854a48e20f752'),
    ('mail-6-unavailable', 'eu_event', 'mailer', NULL, 'bbad3672a14cea12f71aae3f78619f1a', '2027-01-05 06:23:37.591811', '2027-01-05 06:23:37.594397', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '8354c64e35af6c1d87f8f8ff30e08eed8bf6b862d8909c6e57ffc0df9e293a5f');

CREATE TABLE `consign_effect_result` (
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `destination` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `effect_key` varchar(36) COLLATE utf8mb4_0900_bin NOT NULL,
  `outcome` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `learnt_by` varchar(8) COLLATE utf8mb4_0900_bin NOT NULL,
  `status` smallint DEFAULT NULL,
  `reference` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `request_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `body` mediumblob,
  `body_cut` tinyint(1) NOT NULL DEFAULT '0',
  `follow_up` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `second_reference` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `doubled` tinyint(1) NOT NULL DEFAULT '0',
  `first_left_at` datetime(6) DEFAULT NULL,
  `answered_at` datetime(6) NOT NULL,
  `digest` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`event_id`,`outbox`),
  KEY `idx_outbox` (`outbox`,`doubled`,`answered_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_effect_result (`event_id`, `outbox`, `destination`, `effect_key`, `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `follow_up`, `second_reference`, `doubled`, `first_left_at`, `answered_at`, `digest`) VALUES
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:23:36.985318', '2027-01-05 06:23:36.985318', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:23:37.350604', '2027-01-05 06:23:37.350604', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

CREATE TABLE `consign_history` (
  `step_micros` bigint NOT NULL,
  `slot` bigint NOT NULL,
  `began_micros` bigint NOT NULL,
  `published` bigint NOT NULL,
  `publish_failed` bigint NOT NULL,
  `publish_millis` bigint NOT NULL,
  `publish_timed` bigint NOT NULL,
  `applied` bigint NOT NULL,
  `apply_failed` bigint NOT NULL,
  `apply_millis` bigint NOT NULL,
  `apply_timed` bigint NOT NULL,
  `dead` bigint NOT NULL,
  `waiting` bigint DEFAULT NULL,
  `queued` bigint DEFAULT NULL,
  PRIMARY KEY (`step_micros`,`slot`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_history (`step_micros`, `slot`, `began_micros`, `published`, `publish_failed`, `publish_millis`, `publish_timed`, `applied`, `apply_failed`, `apply_millis`, `apply_timed`, `dead`, `waiting`, `queued`) VALUES
    ('10000000', '1410000000', '1799130210000000', '0', '0', '0', '0', '1', '4', '250', '1', '0', NULL, NULL),
    ('300000000', '22800000000', '1799130000000000', '0', '0', '0', '0', '1', '4', '250', '1', '0', NULL, NULL),
    ('3600000000', '453600000000', '1799128800000000', '0', '0', '0', '0', '1', '4', '250', '1', '0', NULL, NULL);

CREATE TABLE `consign_parked_delivery` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `content_digest` char(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(512) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `message_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `message_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `source` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `headers` mediumtext COLLATE utf8mb4_0900_bin,
  `payload` longblob NOT NULL,
  `reason` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `attempts` int NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `version` bigint DEFAULT NULL,
  `due_at` datetime(6) NOT NULL,
  `lease_token` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `locked_until` datetime(6) DEFAULT NULL,
  `parked_at` datetime(6) NOT NULL,
  PRIMARY KEY (`id`),
  UNIQUE KEY `idx_content` (`consumer_name`,`content_digest`),
  KEY `idx_due` (`consumer_name`,`due_at`),
  KEY `idx_gap` (`consumer_name`,`aggregate`,`version`)
) ENGINE=InnoDB AUTO_INCREMENT=6 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `aggregate`, `version`, `due_at`, `lease_token`, `locked_until`, `parked_at`) VALUES
    ('1', 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:23:36.269253Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', '{"name": "b1-parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', 'tenant:us', '1', '2027-01-05 06:24:11.918650', NULL, NULL, '2027-01-05 06:23:36.378172'),
    ('2', 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-05T06:23:36.269622Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', '{"name": "b2-early", "account": "open", "amount": 10}', 'GAP', 'version 2 of tenant:us came before version 1', '0', 'tenant:us', '2', '2027-01-06 06:23:36.380767', NULL, NULL, '2027-01-05 06:23:36.380767'),
    ('3', 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:23:36.439737Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', '{"name": "twin", "account": "open", "amount": 10}', 'GAP', 'version 3 of tenant:eu came before version 2', '0', 'tenant:eu', '3', '2027-01-06 06:23:36.524379', NULL, NULL, '2027-01-05 06:23:36.524379'),
    ('5', 'points', '8f7f96ffa679c7e7133b2075b2ad38513f96df69d9ef32c80de836c714d8b98f', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-05T06:23:36.456717Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', '{"name": "twin", "account": "open", "amount": 10}', 'GAP', 'version 3 of tenant:us came before version 1', '0', 'tenant:us', '3', '2027-01-06 06:23:36.560099', NULL, NULL, '2027-01-05 06:23:36.560099');

CREATE TABLE `consign_partition` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `partition_number` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `token` char(32) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`partition_number`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_partition (`outbox`, `partition_count`, `partition_number`, `relay`, `token`, `lease_until`) VALUES
    ('eu_event', '4', '0', 'relay-f57e2fca', '0594b376dd334f199194615c47b0ed83', '2027-01-05 07:23:36.065405'),
    ('eu_event', '4', '1', 'relay-f57e2fca', '0594b376dd334f199194615c47b0ed83', '2027-01-05 07:23:36.065405'),
    ('eu_event', '4', '2', 'relay-f57e2fca', '0594b376dd334f199194615c47b0ed83', '2027-01-05 07:23:36.065405'),
    ('eu_event', '4', '3', 'relay-f57e2fca', '0594b376dd334f199194615c47b0ed83', '2027-01-05 07:23:36.065405'),
    ('us_event', '4', '0', 'relay-8dedff88', 'f31fec74cff143ecb80d7cf98c098015', '2027-01-05 07:23:36.103696'),
    ('us_event', '4', '1', 'relay-8dedff88', 'f31fec74cff143ecb80d7cf98c098015', '2027-01-05 07:23:36.103696'),
    ('us_event', '4', '2', 'relay-8dedff88', 'f31fec74cff143ecb80d7cf98c098015', '2027-01-05 07:23:36.103696'),
    ('us_event', '4', '3', 'relay-8dedff88', 'f31fec74cff143ecb80d7cf98c098015', '2027-01-05 07:23:36.103696');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_process (`subject`, `holder`, `held_until`, `facts`) VALUES
    ('consumers', '2d21b2eb-739f-4ce0-8fb5-725bc1a6b87b', '2056-12-28 06:23:36.065578', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}"}],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"eu_event":{"name":"eu","rename":null},"us_event":{"name":"us","rename":null}}}'),
    ('destinations', 'f227b86f-856f-4cd5-85b0-c648a082a2c4', '2056-12-28 06:23:36.038670', 'state {"tables":[{"table":"eu_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:40061"}]},{"table":"us_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:40061"}]}]}'),
    ('verification billing', '4be6beae-8409-4770-8819-46d577106d9d', '2027-01-12 06:23:36.094135', 'state {"verification":{"since":{"secs":1799130216,"nanos":27452000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":42055000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":42055000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130216,"nanos":27452000},"end":{"secs":1799130216,"nanos":42055000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799130216,"nanos":42055000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":610717497373156360,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification mailer', 'd3d4107b-18ea-468c-aa3a-448d6cdff1a2', '2027-01-12 06:23:36.101880', 'state {"verification":{"since":{"secs":1799130216,"nanos":28595000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":46898000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":46898000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130216,"nanos":28595000},"end":{"secs":1799130216,"nanos":46898000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799130216,"nanos":46898000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":2688748505137701007,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification points', '148acff6-5d4c-480f-9e41-5b876b8886ea', '2027-01-12 06:23:36.091204', 'state {"verification":{"since":{"secs":1799130216,"nanos":26210000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":37100000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130216,"nanos":37100000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130216,"nanos":26210000},"end":{"secs":1799130216,"nanos":37100000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799130216,"nanos":37100000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5988343555443254760,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verifier billing', '00a8f19c-b958-40da-8fa1-990e1a6ceeeb', '2027-01-05 06:25:06.040080', ''),
    ('verifier mailer', '00a8f19c-b958-40da-8fa1-990e1a6ceeeb', '2027-01-05 06:25:06.046369', ''),
    ('verifier points', '00a8f19c-b958-40da-8fa1-990e1a6ceeeb', '2027-01-05 06:25:06.035534', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('points', 'tenant:eu', '1', NULL, '2027-01-05 06:23:36.212080');

CREATE TABLE `consign_reconcile` (
  `check_name` varchar(200) COLLATE utf8mb4_0900_bin NOT NULL,
  `run` bigint NOT NULL,
  `finished_at` datetime(6) NOT NULL,
  `left_keys` bigint NOT NULL,
  `right_keys` bigint NOT NULL,
  `missing` bigint NOT NULL,
  `extra` bigint NOT NULL,
  `different` bigint NOT NULL,
  `unjudged` bigint NOT NULL,
  `failure` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`check_name`,`run`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_relay` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `seen_until` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`relay`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_relay (`outbox`, `partition_count`, `relay`, `seen_until`) VALUES
    ('eu_event', '4', 'relay-f57e2fca', '2027-01-05 07:23:36.055518'),
    ('us_event', '4', 'relay-8dedff88', '2027-01-05 07:23:38.116830');

CREATE TABLE `consign_trouble` (
  `owner` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `scope` varchar(512) COLLATE utf8mb4_0900_bin NOT NULL,
  `began_at` datetime(6) NOT NULL,
  `paused_until` datetime(6) DEFAULT NULL,
  `reason` text COLLATE utf8mb4_0900_bin NOT NULL,
  `failed_at` datetime(6) NOT NULL,
  `succeeded_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`owner`,`scope`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_trouble (`owner`, `scope`, `began_at`, `paused_until`, `reason`, `failed_at`, `succeeded_at`) VALUES
    ('outbox us_event', 'annex Noted {event_type}', '2027-01-05 06:23:37.879221', '2027-01-05 06:23:38.882340', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.903768', NULL);

CREATE TABLE `consumed_operation` (
  `consumer_name` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `fingerprint` char(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `comparison_version` int DEFAULT NULL,
  `applied_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  PRIMARY KEY (`consumer_name`,`business_key`),
  KEY `idx_push` (`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`) VALUES
    ('points', 'eu:a1-sent', 'a1-sent', NULL, '1', '1', '2027-01-05 06:23:36.209968');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('a1-sent');

CREATE TABLE `eu_event` (
  `event_id` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `aggregate_type` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_id` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `event_type` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `payload` longtext COLLATE utf8mb4_0900_bin,
  `headers` json DEFAULT NULL,
  `destination` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `route_key` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `status` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT 'NEW',
  `attempts` int NOT NULL DEFAULT '0',
  `available_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  `lease_token` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `locked_until` datetime(6) DEFAULT NULL,
  `last_outcome` varchar(16) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `last_error` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  `sent_at` datetime(6) DEFAULT NULL,
  `consign_delay` bigint DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_sent_by` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_claimed_at` datetime(6) DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_room` varbinary(48) DEFAULT '................................................' /*!80023 INVISIBLE */,
  PRIMARY KEY (`event_id`),
  UNIQUE KEY `idx_sequence` (`sequence`),
  KEY `idx_pending` (`status`,`available_at`,`event_id`),
  KEY `idx_aggregate` (`aggregate_id`,`status`,`sequence`,`aggregate_type`)
) ENGINE=InnoDB AUTO_INCREMENT=20 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO eu_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('a1-sent', '1', NULL, 'a', '1', 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:35.962163', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:35.962163', '2027-01-05 06:23:36.132021', NULL, 'relay', '2027-01-05 06:23:36.124827', NULL),
    ('a2-new', '19', NULL, 'a', '2', 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:38.194760', NULL, NULL, NULL, NULL, '2027-01-05 06:23:38.194760', NULL, NULL, NULL, NULL, '................................................'),
    ('d1-fails', '5', NULL, 'd', '1', 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.240076', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:23:37.088529', NULL, '0', NULL, NULL, NULL),
    ('d2-blocked', '6', NULL, 'd', '1', 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:26:16.226218', NULL, '2027-01-05 07:26:16.226218', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:23:37.088852', NULL, '0', NULL, NULL, NULL),
    ('f1-delayed', '3', NULL, 'f', '1', 'Billed', NULL, '{"name": "f1-delayed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 08:13:36.611262', NULL, NULL, NULL, NULL, '2027-01-05 06:23:36.611262', NULL, NULL, NULL, NULL, '................................................'),
    ('f2-postponed', '4', NULL, 'f', '1', 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 08:19:57.452168', NULL, '2027-01-05 08:19:57.452168', NULL, NULL, '2027-01-05 06:23:36.612013', NULL, '0', NULL, NULL, '................................................'),
    ('mail-1-unavailable', '7', NULL, 'mail-1-unavailable', '1', 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.697763', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.487815', NULL, '0', NULL, NULL, NULL),
    ('mail-10-unavailable', '16', NULL, 'mail-10-unavailable', '1', 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:02.673544', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.650893', NULL, '0', NULL, NULL, NULL),
    ('mail-11-unavailable', '17', NULL, 'mail-11-unavailable', '1', 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:12.673544', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.650971', NULL, '0', NULL, NULL, NULL),
    ('mail-12-unavailable', '18', NULL, 'mail-12-unavailable', '1', 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:38.164067', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.651049', NULL, '0', NULL, NULL, NULL),
    ('mail-2-unavailable', '8', NULL, 'mail-2-unavailable', '1', 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.698859', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.489943', NULL, '0', NULL, NULL, NULL),
    ('mail-3-unavailable', '9', NULL, 'mail-3-unavailable', '1', 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.697763', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.490043', NULL, '0', NULL, NULL, NULL),
    ('mail-4-unavailable', '10', NULL, 'mail-4-unavailable', '1', 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.697763', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.490094', NULL, '0', NULL, NULL, NULL),
    ('mail-5-unavailable', '11', NULL, 'mail-5-unavailable', '1', 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.697763', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.490135', NULL, '0', NULL, NULL, NULL),
    ('mail-6-unavailable', '12', NULL, 'mail-6-unavailable', '1', 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:37.697763', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:23:37.490173', NULL, '0', NULL, NULL, NULL),
    ('mail-7-unavailable', '13', NULL, 'mail-7-unavailable', '1', 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:57.673544', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.650305', NULL, '0', NULL, NULL, NULL),
    ('mail-8-unavailable', '14', NULL, 'mail-8-unavailable', '1', 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:15.173544', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.650678', NULL, '0', NULL, NULL, NULL),
    ('mail-9-unavailable', '15', NULL, 'mail-9-unavailable', '1', 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:48.673544', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:23:37.650803', NULL, '0', NULL, NULL, NULL),
    ('twin', '2', NULL, 'twin', '3', 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:36.439737', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:36.439737', '2027-01-05 06:23:36.494681', NULL, 'relay', '2027-01-05 06:23:36.491858', NULL);

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO handled_request (`name`, `idempotency_key`) VALUES
    ('e1-sent', '607e8f74-977a-87e2-b235-09d6e1eb9fc6'),
    ('e2-hangs', '05826802-f6ea-8876-ae4d-5888bccba838');

CREATE TABLE `us_event` (
  `event_id` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `aggregate_type` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_id` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `event_type` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `payload` longtext COLLATE utf8mb4_0900_bin,
  `headers` json DEFAULT NULL,
  `destination` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `route_key` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `status` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT 'NEW',
  `attempts` int NOT NULL DEFAULT '0',
  `available_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  `lease_token` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `locked_until` datetime(6) DEFAULT NULL,
  `last_outcome` varchar(16) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `last_error` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `created_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  `sent_at` datetime(6) DEFAULT NULL,
  `consign_delay` bigint DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_sent_by` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_claimed_at` datetime(6) DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_room` varbinary(48) DEFAULT '................................................' /*!80023 INVISIBLE */,
  PRIMARY KEY (`event_id`),
  UNIQUE KEY `idx_sequence` (`sequence`),
  KEY `idx_pending` (`status`,`available_at`,`event_id`),
  KEY `idx_aggregate` (`aggregate_id`,`status`,`sequence`,`aggregate_type`)
) ENGINE=InnoDB AUTO_INCREMENT=21 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO us_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('b1-parked', '1', NULL, 'b', '1', 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:36.269253', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:36.269253', '2027-01-05 06:23:36.343599', NULL, 'relay', '2027-01-05 06:23:36.340491', NULL),
    ('b2-early', '2', NULL, 'b', '2', 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:36.269622', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:36.269622', '2027-01-05 06:23:36.345167', NULL, 'relay', '2027-01-05 06:23:36.340491', NULL),
    ('c1-rejected', '4', NULL, 'c', '1', 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-05 06:23:36.766604', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:23:36.766604', NULL, '0', NULL, NULL, NULL),
    ('c2-blocked', '5', NULL, 'c', '1', 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:08.139591', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-05 06:23:36.766901', NULL, '0', NULL, NULL, NULL),
    ('e1-sent', '6', NULL, 'e', '1', 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:37.262030', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:37.262030', '2027-01-05 06:23:37.348697', NULL, 'relay', '2027-01-05 06:23:37.344221', NULL),
    ('e2-hangs', '7', NULL, 'e', '1', 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-05 06:23:37.262299', '714278e40ed6e118b2ce215657be6be6', '2027-01-05 07:23:37.344221', NULL, NULL, '2027-01-05 06:23:37.262299', NULL, NULL, NULL, NULL, NULL),
    ('e3-blocked', '8', NULL, 'e', '1', 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-05 06:23:37.262365', '714278e40ed6e118b2ce215657be6be6', '2027-01-05 07:23:37.344221', NULL, NULL, '2027-01-05 06:23:37.262365', NULL, NULL, NULL, NULL, NULL),
    ('note-1', '9', NULL, 'note-1', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 07:23:37.989610', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-10', '18', NULL, 'note-10', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:23:40.821634', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('note-11', '19', NULL, 'note-11', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:23:40.821634', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('note-12', '20', NULL, 'note-12', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:24:13.063217', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('note-2', '10', NULL, 'note-2', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 07:23:37.989610', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-3', '11', NULL, 'note-3', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 07:23:37.989610', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-4', '12', NULL, 'note-4', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 07:23:37.989610', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-5', '13', NULL, 'note-5', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 06:23:40.232787', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-6', '14', NULL, 'note-6', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-05 06:23:40.232787', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-05 06:23:37.806614', NULL, '0', NULL, NULL, NULL),
    ('note-7', '15', NULL, 'note-7', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:24:13.063217', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('note-8', '16', NULL, 'note-8', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:24:13.063217', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('note-9', '17', NULL, 'note-9', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-05 06:24:13.063217', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-05 06:23:37.962218', NULL, '0', NULL, NULL, NULL),
    ('twin', '3', NULL, 'twin', '3', 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:36.456717', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:36.456717', '2027-01-05 06:23:36.530376', NULL, 'relay', '2027-01-05 06:23:36.527499', NULL);
