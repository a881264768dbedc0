-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474793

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
) ENGINE=InnoDB AUTO_INCREMENT=33 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'f1-fails', '5f85cefe252a372f703437de8dc4c883', 'relay', '2027-01-09 06:06:25.076991', '2027-01-09 06:06:25.147229', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    ('2', 'c1-rejected', '3238d759454132d4c30b66562c23c632', 'relay', '2027-01-09 06:06:25.550358', '2027-01-09 06:06:25.658353', 'retry', 'the handler failed with status 422'),
    ('3', 'c1-rejected', '4ca242bf694847ff32cc49087df1c975', 'relay', '2027-01-09 06:06:26.007042', '2027-01-09 06:06:26.163359', 'dead', 'the handler failed with status 422'),
    ('4', 'd1-fails', 'ae98fb40f73ddb37c9ecf835fc591c16', 'relay', '2027-01-09 06:06:26.562056', '2027-01-09 06:06:26.690651', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    ('5', 'mail-1-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:27.937327', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('6', 'mail-6-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:27.998561', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('7', 'mail-2-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:28.046079', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('8', 'mail-3-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:28.046079', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('9', 'mail-4-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:28.046079', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('10', 'mail-5-unavailable', '636e009c4fff9dabc20d7b1023687c69', 'relay', '2027-01-09 06:06:27.800676', '2027-01-09 06:06:28.046079', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('14', 'mail-10-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.561335', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('15', 'mail-7-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.726836', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('16', 'mail-8-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.726836', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('17', 'mail-11-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.726836', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('18', 'mail-12-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.726836', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('22', 'mail-9-unavailable', '6286b8f74398b2966ae46ede3b158b26', 'relay', '2027-01-09 06:06:28.374023', '2027-01-09 06:06:28.781807', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('23', 'note-5', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.004224', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('24', 'note-6', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.004224', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('26', 'note-1', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.032764', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('27', 'note-2', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.032764', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('28', 'note-3', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.032764', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")'),
    ('29', 'note-4', '0d278087f0b246b3ed3e39167c23c5ec', 'relay', '2027-01-09 06:06:28.856545', '2027-01-09 06:06:29.032764', 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")');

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
    ('d1-fails', 'eu_event', 'billing', NULL, '32721550f120f8430cf52cf6f574e48a', '2027-01-09 06:06:26.626577', '2027-01-09 06:06:26.667141', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '82b234b2fd40d85070561c9b52a08595e6bdd96de1a568fd39a3b6941c19382c'),
    ('f1-fails', 'eu_event', 'billing', NULL, '7a43d0900824576ab39946a8bb733826', '2027-01-09 06:06:25.133176', '2027-01-09 06:06:25.139043', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '28417a3e8a35e601059c1a377d610bb0e048499eb88f3d1af1ffc1e192cfd0fc'),
    ('mail-1-unavailable', 'eu_event', 'mailer', NULL, '3f73f586525073737fe9a5f02e979b0e', '2027-01-09 06:06:27.841479', '2027-01-09 06:06:27.910226', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '94257c52acc1feb6026a4c60f1241240f97a698ac140f7d3acd4ac493bf47060'),
    ('mail-10-unavailable', 'eu_event', 'mailer', NULL, '4ca2af7284529ec76430a67f3ebcae4d', '2027-01-09 06:06:28.436261', '2027-01-09 06:06:28.502708', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '15f7cb0c5f59a1bc95693002f426303337b811f7c346a529524cdd1ad470bb5d'),
    ('mail-11-unavailable', 'eu_event', 'mailer', NULL, 'a2047c023122336520f47563ff6aece0', '2027-01-09 06:06:28.488410', '2027-01-09 06:06:28.595005', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'ae9dd5046d5ec738b921036fb6277cf8ee9f1a0f39d8697e083f44245fd484d4'),
    ('mail-12-unavailable', 'eu_event', 'mailer', NULL, '9368de68b73dccf9434cfd4f389307db', '2027-01-09 06:06:28.488410', '2027-01-09 06:06:28.636923', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '10fcd04e900ccf3463053ba86e563f0864c8f902cbea02ffb8156d16e123b6ba'),
    ('mail-2-unavailable', 'eu_event', 'mailer', NULL, '14d162940a1cb5b177288c02ca3f4262', '2027-01-09 06:06:27.898412', '2027-01-09 06:06:28.001810', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '20827f5535f410554fda1bb3f1d2094bbaa8df8a98f9489b5902c4a40bd68093'),
    ('mail-3-unavailable', 'eu_event', 'mailer', NULL, '7d1fa506ff9a769513dbc6439df0d9c4', '2027-01-09 06:06:27.898412', '2027-01-09 06:06:27.998892', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'c8da6464393498fdab9816ac6e80306b053651f1644c981b196423dfe8a462d3'),
    ('mail-4-unavailable', 'eu_event', 'mailer', NULL, 'cfcbda84ba8e46ec7f280af830ed1262', '2027-01-09 06:06:27.898412', '2027-01-09 06:06:27.985792', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'c51fc66d74e4613332c3a5077695e0ddaf76160595840d08a0add811666750bf'),
    ('mail-5-unavailable', 'eu_event', 'mailer', NULL, '2d54b450bae2913aeab3fbe874a1574a', '2027-01-09 06:06:27.898412', '2027-01-09 06:06:28.002734', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '42849a582993d21d204f5fd00a76516bf08f2e3a8668fc637e8854a48e20f752'),
    ('mail-6-unavailable', 'eu_event', 'mailer', NULL, '0ca3b53cc7dc498646c3df7a8f7beeaa', '2027-01-09 06:06:27.916831', '2027-01-09 06:06:27.939980', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '8354c64e35af6c1d87f8f8ff30e08eed8bf6b862d8909c6e57ffc0df9e293a5f'),
    ('mail-7-unavailable', 'eu_event', 'mailer', NULL, 'd5dc182880ecde877429926fb8353a3a', '2027-01-09 06:06:28.488410', '2027-01-09 06:06:28.598222', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a2965359ee1d96930d65cefa7beb73d525973b88105c8268a4e851fa475c6e6e'),
    ('mail-8-unavailable', 'eu_event', 'mailer', NULL, '90033a20a29119b3307ec5d66ae9ca9e', '2027-01-09 06:06:28.488410', '2027-01-09 06:06:28.557961', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'bd90bf61897aefec77956d3f6fdc4e3b29191d6c8b08207fbfa83f61124e32bb'),
    ('mail-9-unavailable', 'eu_event', 'mailer', NULL, 'fffb0c04af0a6e90fcf9a0c2f22c2a9c', '2027-01-09 06:06:28.493919', '2027-01-09 06:06:28.666219', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '3e1049cbe05db3142ac4a9cd2287bc14d04a36bfef3ad380a053fe8bce65859d');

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
    ('c1-rejected', 'us_event', 'billing', '392650a5-380f-85bb-8e48-23902fa35b41', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:06:26.220577', '2027-01-09 06:06:26.220577', 'de3f5757919c2899f0386ff03ff23209683234e461e0228808007dd0081670d6'),
    ('e1-sent', 'us_event', 'billing', 'c5dea1ec-b678-8a2c-9c27-4820f7cfa8f6', 'confirmed', 'answer', '204', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:06:26.991957', '2027-01-09 06:06:26.991957', 'cbc2fbf2c292317c2991de0f44597c7dadc73c33357801d45afdd51d27711606');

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
    ('10000000', '380000000', '1799474780000000', '0', '0', '0', '0', '1', '2', '2158', '1', '0', NULL, NULL),
    ('10000000', '390000000', '1799474790000000', '0', '0', '0', '0', '0', '2', '0', '0', '0', NULL, NULL),
    ('300000000', '21900000000', '1799474700000000', '0', '0', '0', '0', '1', '4', '2158', '1', '0', NULL, NULL),
    ('3600000000', '194400000000', '1799474400000000', '0', '0', '0', '0', '1', '4', '2158', '1', '0', NULL, NULL);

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
    ('1', 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'us:b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-09T06:06:23.196151Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"1","consign-outbox":"us","tenant":"7"}', '{"name": "b1-parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', 'tenant:us', '1', '2027-01-09 06:07:06.524548', NULL, NULL, '2027-01-09 06:06:23.809176'),
    ('2', 'points', 'c88f2cbb6d61a19d4e4194e2c049902d14da2938c55e0145ce0aa8edf1470543', 'us:b2-early', 'b2-early', 'Paid', 'points', '{"cloudEvents:id":"b2-early","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"b","cloudEvents:time":"2027-01-09T06:06:23.197568Z","cloudEvents:type":"Paid","consign-aggregate-id":"b","consign-aggregate-version":"2","consign-outbox":"us","tenant":"7"}', '{"name": "b2-early", "account": "open", "amount": 10}', 'GAP', 'version 2 of tenant:us came before version 1', '0', 'tenant:us', '2', '2027-01-10 06:06:23.846519', NULL, NULL, '2027-01-09 06:06:23.846519'),
    ('3', 'points', '19a8cee6822a65810e7cb13f915c47fa68080ab72e45fe534d9707d179e8800c', 'eu:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-09T06:06:24.161622Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"eu","tenant":"7"}', '{"name": "twin", "account": "open", "amount": 10}', 'GAP', 'version 3 of tenant:eu came before version 2', '0', 'tenant:eu', '3', '2027-01-10 06:06:24.488554', NULL, NULL, '2027-01-09 06:06:24.488554'),
    ('5', 'points', '8f7f96ffa679c7e7133b2075b2ad38513f96df69d9ef32c80de836c714d8b98f', 'us:twin', 'twin', 'Paid', 'points', '{"cloudEvents:id":"twin","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"twin","cloudEvents:time":"2027-01-09T06:06:24.332092Z","cloudEvents:type":"Paid","consign-aggregate-id":"twin","consign-aggregate-version":"3","consign-outbox":"us","tenant":"7"}', '{"name": "twin", "account": "open", "amount": 10}', 'GAP', 'version 3 of tenant:us came before version 1', '0', 'tenant:us', '3', '2027-01-10 06:06:24.704699', NULL, NULL, '2027-01-09 06:06:24.704699');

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
    ('eu_event', '4', '0', 'relay-60762de9', '77eb404eefe3434fbf6c63749ef646d6', '2027-01-09 07:06:22.016712'),
    ('eu_event', '4', '1', 'relay-60762de9', '77eb404eefe3434fbf6c63749ef646d6', '2027-01-09 07:06:22.016712'),
    ('eu_event', '4', '2', 'relay-60762de9', '77eb404eefe3434fbf6c63749ef646d6', '2027-01-09 07:06:22.016712'),
    ('eu_event', '4', '3', 'relay-60762de9', '77eb404eefe3434fbf6c63749ef646d6', '2027-01-09 07:06:22.016712'),
    ('us_event', '4', '0', 'relay-93bc874a', '8ad9a3d01d1d4c5cab83b3a17e3b1211', '2027-01-09 07:06:22.845079'),
    ('us_event', '4', '1', 'relay-93bc874a', '8ad9a3d01d1d4c5cab83b3a17e3b1211', '2027-01-09 07:06:22.845079'),
    ('us_event', '4', '2', 'relay-93bc874a', '8ad9a3d01d1d4c5cab83b3a17e3b1211', '2027-01-09 07:06:22.845079'),
    ('us_event', '4', '3', 'relay-93bc874a', '8ad9a3d01d1d4c5cab83b3a17e3b1211', '2027-01-09 07:06:22.845079');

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
    ('consumers', '6fed7ce7-28f7-43bb-b7ac-b2d5ae314519', '2057-01-01 06:06:21.752597', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{header consign-outbox}:{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"eu_event":{"name":"eu","rename":null},"us_event":{"name":"us","rename":null}}}'),
    ('destinations', '427855e2-04be-4687-bbdd-9bd0ed710567', '2057-01-01 06:06:21.596687', 'state {"tables":[{"table":"eu_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:45413"}]},{"table":"us_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"notes","server":"embedded:/srv/shop/annex.db"},{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:45413"}]}]}'),
    ('verification billing', 'ac3346ac-3720-4d5a-97df-6f6b40118a36', '2027-04-09 06:06:23.022745', 'state {"verification":{"since":{"secs":1799474781,"nanos":406492000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:06:20.731452","event_id":"a1-sent"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474781,"nanos":406492000},"sent_before":{"secs":1799474782,"nanos":996457504},"checked_at":{"secs":1799474781,"nanos":885356000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474781,"nanos":885356000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474781,"nanos":885356000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474781,"nanos":406492000},"end":{"secs":1799474781,"nanos":885356000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799474781,"nanos":885356000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":610717497373156360,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification mailer', '82621270-36c7-4c21-a9b7-271691c48c23', '2027-04-09 06:06:23.033914', 'state {"verification":{"since":{"secs":1799474781,"nanos":433307000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:06:20.731452","event_id":"a1-sent"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474781,"nanos":433307000},"sent_before":{"secs":1799474782,"nanos":980468023},"checked_at":{"secs":1799474781,"nanos":978316000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474781,"nanos":978316000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474781,"nanos":978316000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474781,"nanos":433307000},"end":{"secs":1799474781,"nanos":978316000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":8021773640812705540,"checked_at":{"secs":1799474781,"nanos":978316000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":2688748505137701007,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verification points', '5f1e1455-4cf9-41a7-9d4e-d2c8d1800c16', '2027-04-09 06:06:23.012629', 'state {"verification":{"since":{"secs":1799474781,"nanos":385937000},"ledgers":{"\\"eu\\" eu_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:06:20.731452","event_id":"a1-sent"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474781,"nanos":385937000},"sent_before":{"secs":1799474782,"nanos":963705652},"checked_at":{"secs":1799474781,"nanos":725391000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1799474781,"nanos":725391000},"is_starting":false,"wasted_rows":0},"\\"us\\" us_event available_at ":{"spans":[],"caught_up_at":{"secs":1799474781,"nanos":725391000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":{"secs":1799474780,"nanos":691729197},"newest_applied":{"secs":1799474780,"nanos":691729197},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"eu\\" eu_event available_at ","range":{"after":null,"through":{"value":"2027-01-09 06:06:20.731452","event_id":"a1-sent"}},"created_at":{"secs":1799474780,"nanos":691729197},"sent_after":{"secs":1799474781,"nanos":385937000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474781,"nanos":385937000},"end":{"secs":1799474781,"nanos":725391000}},"no_match_before":{"secs":1799474780,"nanos":691729197}},"routing":8021773640812705540,"checked_at":{"secs":1799474781,"nanos":725391000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5988343555443254760,"outboxes":["eu"],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":8021773640812705540}'),
    ('verifier billing', 'c243266e-120f-4416-90c8-debc15c45b6a', '2027-01-09 06:07:51.869862', ''),
    ('verifier mailer', 'c243266e-120f-4416-90c8-debc15c45b6a', '2027-01-09 06:07:51.934120', ''),
    ('verifier points', 'c243266e-120f-4416-90c8-debc15c45b6a', '2027-01-09 06:07:51.663713', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('points', 'tenant:eu', '1', NULL, '2027-01-09 06:06:22.888760');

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
    ('eu_event', '4', 'relay-60762de9', '2027-01-09 07:06:29.112672'),
    ('us_event', '4', 'relay-93bc874a', '2027-01-09 07:06:28.909831');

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
    ('outbox us_event', 'annex Noted {event_type}', '2027-01-09 06:06:28.908114', '2027-01-09 06:16:36.538481', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:29.017760', NULL);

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
    ('points', 'eu:a1-sent', 'a1-sent', NULL, '1', '1', '2027-01-09 06:06:22.853561');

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
    ('a1-sent', '1', NULL, 'a', '1', 'Paid', NULL, '{"name": "a1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:20.731452', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:20.731452', '2027-01-09 06:06:22.713398', NULL, 'relay', '2027-01-09 06:06:22.436712', NULL),
    ('a2-new', '19', NULL, 'a', '2', 'Paid', NULL, '{"name": "a2-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:06:32.126790', NULL, NULL, NULL, NULL, '2027-01-09 06:06:32.126790', NULL, NULL, NULL, NULL, '................................................'),
    ('d1-fails', '5', NULL, 'd', '1', 'Billed', NULL, '{"name": "d1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:26.822034', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:06:26.409689', NULL, '0', NULL, NULL, NULL),
    ('d2-blocked', '6', NULL, 'd', '1', 'Billed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:06:56.732751', NULL, NULL, 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:06:26.412424', NULL, '0', NULL, NULL, NULL),
    ('f1-fails', '3', NULL, 'f', '1', 'Billed', NULL, '{"name": "f1-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:25.251114', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:06:24.905235', NULL, '0', NULL, NULL, NULL),
    ('f2-postponed', '4', NULL, 'f', '1', 'Billed', NULL, '{"name": "f2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 07:09:03.320636', NULL, '2027-01-09 07:09:03.320636', NULL, NULL, '2027-01-09 06:06:24.906402', NULL, '0', NULL, NULL, '................................................'),
    ('mail-1-unavailable', '7', NULL, 'mail-1-unavailable', '1', 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.083421', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.699413', NULL, '0', NULL, NULL, NULL),
    ('mail-10-unavailable', '16', NULL, 'mail-10-unavailable', '1', 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.729572', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.248977', NULL, '0', NULL, NULL, NULL),
    ('mail-11-unavailable', '17', NULL, 'mail-11-unavailable', '1', 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.845762', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.250538', NULL, '0', NULL, NULL, NULL),
    ('mail-12-unavailable', '18', NULL, 'mail-12-unavailable', '1', 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.845762', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.252579', NULL, '0', NULL, NULL, NULL),
    ('mail-2-unavailable', '8', NULL, 'mail-2-unavailable', '1', 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.162413', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.699878', NULL, '0', NULL, NULL, NULL),
    ('mail-3-unavailable', '9', NULL, 'mail-3-unavailable', '1', 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.162413', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.700055', NULL, '0', NULL, NULL, NULL),
    ('mail-4-unavailable', '10', NULL, 'mail-4-unavailable', '1', 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.162413', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.700870', NULL, '0', NULL, NULL, NULL),
    ('mail-5-unavailable', '11', NULL, 'mail-5-unavailable', '1', 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.162413', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.701086', NULL, '0', NULL, NULL, NULL),
    ('mail-6-unavailable', '12', NULL, 'mail-6-unavailable', '1', 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.109168', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:27.701183', NULL, '0', NULL, NULL, NULL),
    ('mail-7-unavailable', '13', NULL, 'mail-7-unavailable', '1', 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.845762', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.240158', NULL, '0', NULL, NULL, NULL),
    ('mail-8-unavailable', '14', NULL, 'mail-8-unavailable', '1', 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.845762', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.244662', NULL, '0', NULL, NULL, NULL),
    ('mail-9-unavailable', '15', NULL, 'mail-9-unavailable', '1', 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:06:28.890880', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:06:28.248495', NULL, '0', NULL, NULL, NULL),
    ('twin', '2', NULL, 'twin', '3', 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:24.161622', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:24.161622', '2027-01-09 06:06:24.304677', NULL, 'relay', '2027-01-09 06:06:24.286340', NULL);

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
    ('b1-parked', '1', NULL, 'b', '1', 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:23.196151', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:23.196151', '2027-01-09 06:06:23.331311', NULL, 'relay', '2027-01-09 06:06:23.297003', NULL),
    ('b2-early', '2', NULL, 'b', '2', 'Paid', NULL, '{"name": "b2-early", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:23.197568', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:23.197568', '2027-01-09 06:06:23.363904', NULL, 'relay', '2027-01-09 06:06:23.297003', NULL),
    ('c1-rejected', '4', NULL, 'c', '1', 'Billed', NULL, '{"name": "c1-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-09 06:06:25.404281', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:06:25.404281', NULL, '0', NULL, NULL, NULL),
    ('c2-blocked', '5', NULL, 'c', '1', 'Billed', NULL, '{"name": "c2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:06:57.335180', NULL, '2027-01-09 06:06:27.304710', NULL, NULL, '2027-01-09 06:06:25.405864', NULL, '0', NULL, NULL, '................................................'),
    ('e1-sent', '6', NULL, 'e', '1', 'Billed', NULL, '{"name": "e1-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:26.840601', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:26.840601', '2027-01-09 06:06:26.985515', NULL, 'relay', '2027-01-09 06:06:26.960057', NULL),
    ('e2-hangs', '7', NULL, 'e', '1', 'Billed', NULL, '{"name": "e2-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-09 06:06:26.843162', '101608327c671d57e209fc8fb9726b7a', '2027-01-09 07:06:26.960057', NULL, NULL, '2027-01-09 06:06:26.843162', NULL, NULL, NULL, NULL, NULL),
    ('e3-blocked', '8', NULL, 'e', '1', 'Billed', NULL, '{"name": "e3-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-09 06:06:26.843765', '101608327c671d57e209fc8fb9726b7a', '2027-01-09 07:06:26.960057', NULL, NULL, '2027-01-09 06:06:26.843765', NULL, NULL, NULL, NULL, NULL),
    ('note-1', '9', NULL, 'note-1', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 07:06:29.135043', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-10', '18', NULL, 'note-10', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:34.295407', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('note-11', '19', NULL, 'note-11', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:34.295407', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('note-12', '20', NULL, 'note-12', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:35.352082', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('note-2', '10', NULL, 'note-2', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 07:06:29.135043', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-3', '11', NULL, 'note-3', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 07:06:29.135043', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-4', '12', NULL, 'note-4', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 07:06:29.135043', NULL, NULL, 'retry', 'unroutable: 312 no queue is bound to topic "Noted" (route key "Noted")', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-5', '13', NULL, 'note-5', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 06:07:04.096597', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-6', '14', NULL, 'note-6', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '1', '2027-01-09 06:07:04.096597', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:28.613767', NULL, '0', NULL, NULL, NULL),
    ('note-7', '15', NULL, 'note-7', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:35.352082', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('note-8', '16', NULL, 'note-8', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:35.352082', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('note-9', '17', NULL, 'note-9', NULL, 'Noted', NULL, '[]', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 06:06:35.352082', NULL, NULL, 'released', 'the route\'s circuit breaker is open because events of many aggregates failed: unroutable: 312 no queue is bound to topic "Noted" (route key "Noted") (waits for the recovery of route 3eb6a47c98ac)', '2027-01-09 06:06:29.213798', NULL, '0', NULL, NULL, NULL),
    ('twin', '3', NULL, 'twin', '3', 'Paid', NULL, '{"name": "twin", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:06:24.332092', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:06:24.332092', '2027-01-09 06:06:24.573460', NULL, 'relay', '2027-01-09 06:06:24.470517', NULL);
