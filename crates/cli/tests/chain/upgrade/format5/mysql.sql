-- Written by `cargo xtask dump` with release cc7fe28f. Do not edit.
-- Unix time: 1798694005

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
) ENGINE=InnoDB AUTO_INCREMENT=9 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'dead', '5a3fc3dbf53525c9777b0b2fa623b82b', 'relay', '2026-12-31 05:12:41.736655', '2026-12-31 05:12:41.791672', 'dead', 'headers: an array instead of an object'),
    ('2', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'b7d8a5213a9b6b2ef44f3e032c947bea', 'relay', '2026-12-31 05:12:44.983275', '2026-12-31 05:12:45.419951', 'retry', 'the handler failed with status 422'),
    ('3', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '039d584df093a819e18996e8ce10444e', 'relay', '2026-12-31 05:12:46.336821', '2026-12-31 05:12:46.657357', 'dead', 'the handler failed with status 422'),
    ('4', '6aa37987-c23c-8458-8b66-720cdceb2ff0', '2d111c9b62b1de068c26651ad066e73e', 'relay', '2026-12-31 05:12:48.601825', '2026-12-31 05:12:48.866468', 'released', 'the handler failed with status 500'),
    ('5', 'shop-rejected', 'da99e2deb307e3f8f193b39d5f89c9aa', 'relay', '2026-12-31 05:12:56.539621', '2026-12-31 05:12:56.567562', 'dead', 'the provider answered 402'),
    ('6', 'shop-fails', '398037a2734e8c6cccb045939dca04c3', 'relay', '2026-12-31 05:12:58.583201', '2026-12-31 05:12:58.629262', 'released', 'unknown: the provider answered 500'),
    ('7', 'log-rejected', '5f09682c92e7e5a06cc8ad628386c38f', 'relay', '2026-12-31 05:13:02.323697', '2026-12-31 05:13:02.404877', 'dead', 'the provider answered 402'),
    ('8', 'log-fails', 'f8b3f76aaf65d5837f50a8713db093be', 'relay', '2026-12-31 05:13:03.400673', '2026-12-31 05:13:03.490552', 'released', 'unknown: the provider answered 500');

CREATE TABLE `consign_audit` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `action` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_audit (`id`, `at`, `actor`, `action`, `subject`, `detail`) VALUES
    ('1', '2026-12-31 05:12:30.807655', 'operator', 'adopt_publish', 'log_event', NULL),
    ('2', '2026-12-31 05:13:10.995978', 'operator', 'pause', 'consumer points', NULL);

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
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_conflict (`id`, `consumer_name`, `business_key`, `content_digest`, `event_id`, `existing_event_id`, `comparison`, `existing`, `message_id`, `message_type`, `source`, `headers`, `payload`, `payload_bytes`, `existing_payload`, `existing_payload_bytes`, `count`, `first_seen_at`, `last_seen_at`, `resolved_at`, `resolution`) VALUES
    ('1', 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"consign-outbox":"main","cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:time":"2026-12-31T05:12:38.343445Z"}', '{"name": "sent", "amount": 99, "account": "open"}', '49', '{"name": "sent", "amount": 10, "account": "open"}', '49', '1', '2026-12-31 05:12:39.999958', '2026-12-31 05:12:39.999958', NULL, NULL);

CREATE TABLE `consign_copy` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `row_key` varbinary(1020) NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `checksum` bigint NOT NULL,
  `failed` int NOT NULL,
  `attempts` bigint NOT NULL,
  PRIMARY KEY (`outbox`,`row_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_copy (`outbox`, `row_key`, `event_id`, `checksum`, `failed`, `attempts`) VALUES
    ('shop_event', 'shop-fails', 'shop-fails', '814369412', '0', '0'),
    ('shop_event', 'shop-rejected', 'shop-rejected', '2566225054', '1', '1');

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
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_dead_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `reason`, `attempts`, `headers`, `payload`, `payload_bytes`, `count`, `first_seen_at`, `last_seen_at`, `resolved_at`, `resolution`) VALUES
    ('1', 'points', 'aebf503fbc83d8c9cbdc692bbcdd07baca823e5e8ffc9b5911c2253f83e2d1ab', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', '2', '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2026-12-31T05:12:31.240154Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', '{"name": "dead-delivery", "amount": 10, "account": "closed"}', '60', '1', '2026-12-31 05:12:36.189384', '2026-12-31 05:12:36.189384', NULL, NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '86ab80a22ac4dd72ab644dbc25311d3e', '2026-12-31 05:12:48.668414', '2026-12-31 05:12:48.828075', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '1d99ce77fa78f3a5b8d070a124e50b99b6582180a0ad6e5a303fac82c01b7d23'),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'outbox_event', 'billing', NULL, 'a6e22253c55634d8547627b1374b8050', '2026-12-31 05:12:50.016128', '2026-12-31 05:22:50.002581', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a88594b7c99801d965133afe6a0611ac1787acedea72d33da94d7447f264492d'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, '291ef037ed2b9c672005bb890f8239b2', '2026-12-31 05:12:52.687768', '2026-12-31 05:22:52.675266', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '402249bcdd9d1fef8a9f0bf48b331c7a3b535faa421206e3ee3190cecc136eb2'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, 'c19bb43847b64e46a768917c9812c0ed', '2026-12-31 05:13:06.333458', '2026-12-31 05:23:06.304545', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a48fc1b2ff80a959005b04345f764dff20ee314e00344721d1f03cbc3b6d7f88'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, '08fcba7f9403c6b21771d6fb476131d7', '2026-12-31 05:13:06.228951', '2026-12-31 05:23:06.228482', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9a00d4d00a794e29783291a7cd99892ce81428440dd33eaa8c8c552a661676f0'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '152e04427436bce0c393a4a169b04cea', '2026-12-31 05:13:06.333458', '2026-12-31 05:23:06.309773', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '0772ef6ab382972e50b86a151f9c630802eee3ce0d4338f950c04919f58a41a2'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, 'ac70b6951bc951fd8fe55d441b3b70ee', '2026-12-31 05:13:06.346491', '2026-12-31 05:23:06.322949', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '93075d8c68fccdea7308847067cbfa10bec8d354a785a11f22f4c6861ab6ebee'),
    ('log-fails', 'log_retry', 'carrier', NULL, 'b61d253d52a7811a8b9e1ab0bca2fb59', '2026-12-31 05:13:03.184538', '2026-12-31 05:13:03.304085', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'b7402ee4a3fd8e032278ae71861d90b0c327e7a4bdb255e1bff879b1e35dabbe'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, 'f5e0118248318ad4edf524d7877e0a0a', '2026-12-31 05:12:58.325177', '2026-12-31 05:12:58.436632', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '08f433129350f505bdddaaaa39770187f7eebd2b7888043c33ddbdab58676f37'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, '27363201a653ec40826d7f5bc0b878ca', '2026-12-31 05:13:00.391403', '2026-12-31 05:23:00.389466', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'daba050aa929575f47760f9081f191aa4d9ee3f8f786dc8ffd7e7ecc456c6f2c');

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
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2026-12-31 05:12:46.769058', '095be1b6894fc6cf6df3aa020553220866f1337fa697fe57dff24081b8bd15ba'),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2026-12-31 05:12:42.978794', '2026-12-31 05:12:43.125157', '4237cd879655e78825190bcd40db8e8a2dfdbc5f548956db7db84344ab7eb840'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2026-12-31 05:13:02.523953', '6a9a9b5cc343e1db366911952f77aafa67268b7e438eed9c95ea480a027c753e'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2026-12-31 05:12:56.659776', 'fb9bd9e96d8f4cb6baded837fc159012315f34809fb70808ead9a677ddcfa6fe');

CREATE TABLE `consign_foreign_delete` (
  `table_name` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `deleted_rows` bigint NOT NULL,
  `last_seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`table_name`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
    ('10000000', '750000000', '1798693950000000', '1', '0', '1947', '1', '1', '2', '940', '1', '1', NULL, NULL),
    ('10000000', '760000000', '1798693960000000', '4', '0', '1576', '4', '1', '2', '411', '1', '1', NULL, NULL),
    ('10000000', '770000000', '1798693970000000', '5', '0', '1142', '5', '0', '5', '1636', '3', '1', NULL, NULL),
    ('10000000', '780000000', '1798693980000000', '1', '4', '215644374840', '1', '0', '0', '0', '0', '2', NULL, NULL),
    ('300000000', '18600000000', '1798693800000000', '11', '4', '215644379505', '11', '2', '9', '2987', '5', '5', NULL, NULL),
    ('3600000000', '18000000000', '1798693200000000', '11', '4', '215644379505', '11', '2', '9', '2987', '5', '5', NULL, NULL);

CREATE TABLE `consign_intake` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `existing_rows` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `open_terms` bigint NOT NULL,
  `rows_met` bigint NOT NULL,
  PRIMARY KEY (`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_intake (`outbox`, `existing_rows`, `open_terms`, `rows_met`) VALUES
    ('log_event', 'publish', '1', '2'),
    ('shop_event', 'publish', '1', '3');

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
    ('2', 'points', '0da6a1e6cbd6a31398e362103ee963e33f81caef4074d94e098ef098b85aa622', 'parked', 'parked', 'Paid', 'points', '{"tenant":"7","consign-outbox":"main","consign-aggregate-id":"parked","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"parked","cloudEvents:time":"2026-12-31T05:12:40.471745Z"}', '{"name": "parked", "amount": 10, "account": "late"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '4', NULL, NULL, '2026-12-31 05:12:54.231048', NULL, NULL, '2026-12-31 05:12:41.063024');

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
    ('log_retry', '0', '0', 'relay-4fde2b22', '930216a8e5f441fb89d392883c01464c', '2026-12-31 06:13:04.877059'),
    ('shop_retry', '0', '0', 'relay-d9d1e1e1', '7136ac04a481467abed388ec8c7378d0', '2026-12-31 06:13:04.513752');

CREATE TABLE `consign_passed_by` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `row_key` varbinary(1020) NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `reason` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `tries` bigint NOT NULL,
  `retry_at` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`row_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_passed_by (`outbox`, `row_key`, `event_id`, `reason`, `tries`, `retry_at`) VALUES
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`log_reference`, CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)) (1451)', '1', '2026-12-31 05:13:07.297292'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', '1', '2026-12-31 05:13:06.464290'),
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', '3', '2026-12-31 05:13:13.480109');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_pause (`subject`, `paused_at`, `actor`, `note`) VALUES
    ('consumer points', '2026-12-31 05:13:10.976785', 'operator', NULL);

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_process (`subject`, `holder`, `held_until`, `facts`) VALUES
    ('leaders cceb21b6cdf21f716ed09d81cc473b78', 'cceb21b6cdf21f716ed09d81cc473b78', '2026-12-31 05:13:13.351873', '1986a11f7582de1d\n2'),
    ('pending 9d08f5e0154b9d5d491c34becd9220ed', '9d08f5e0154b9d5d491c34becd9220ed', '2026-12-31 05:13:19.842422', '\nshop_event\nstatus="pending"\n`pending = { status = "pending" }`'),
    ('pending d7ec74da2ad3755a4519bd78da5b61c4', 'd7ec74da2ad3755a4519bd78da5b61c4', '2026-12-31 05:13:19.285563', '\nlog_event\n\nno `pending`');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_receipt` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `row_count` int NOT NULL,
  `sent_rows` mediumblob NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_receipt (`id`, `outbox`, `row_count`, `sent_rows`) VALUES
    ('1', 'log_event', '2', '\nlog-1-sent\t1476376811\nlog-2-sent\t2553312204'),
    ('2', 'log_event', '2', '\nlog-3-sent\t52836065\nlog-4-sent\t1563919591');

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

CREATE TABLE `consumed_operation` (
  `consumer_name` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `fingerprint` char(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `comparison_version` int DEFAULT NULL,
  `applied_at` datetime(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
  `amount` bigint DEFAULT NULL,
  PRIMARY KEY (`consumer_name`,`business_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`, `amount`) VALUES
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-31 05:12:48.387868', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-31 05:12:49.800603', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-31 05:13:12.058207', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-31 05:12:44.838821', NULL),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-31 05:12:42.494975', NULL),
    ('points', 'sent', 'sent', NULL, NULL, '1', '2026-12-31 05:12:35.622120', '10');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('sent');

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO handled_request (`name`, `idempotency_key`) VALUES
    ('push-sent', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929'),
    ('push-hangs', '7fae68d3-ab4e-8684-a8ef-183c77ad87e2'),
    ('call-hangs', '237a6ec9-2398-8a65-bb9f-796591905166'),
    ('shop-hangs', '3509da9b-50c9-83b7-87f6-45f32c26a4bc'),
    ('log-6-hangs', '66bcee2d-144b-8404-bde0-88a83724ff2f'),
    ('log-5-hangs', '40403543-2436-8e28-9297-064ebf7dcfe0'),
    ('log-8-hangs', 'e88f90c9-c7db-84a8-94d2-f5f09192ed7c'),
    ('log-7-hangs', '2b8e888e-f7d8-86d9-82ed-0154296df37b');

CREATE TABLE `log_event` (
  `id` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregatetype` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregateid` varchar(40) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `type` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` json DEFAULT NULL,
  `headers` text COLLATE utf8mb4_0900_bin,
  `occurred_at` datetime(6) NOT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO log_event (`id`, `aggregatetype`, `aggregateid`, `type`, `payload`, `headers`, `occurred_at`) VALUES
    ('log-1-sent', 'order', 'log-1-sent', 'Paid', '{"name": "log-1-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-2-sent', 'order', 'log-2-sent', 'Paid', '{"name": "log-2-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-3-sent', 'order', 'log-3-sent', 'Paid', '{"name": "log-3-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-4-sent', 'order', 'log-4-sent', 'Paid', '{"name": "log-4-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-5-hangs', 'order', 'log-5-hangs', 'Shipped', '{"name": "log-5-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-6-hangs', 'order', 'log-6-hangs', 'Shipped', '{"name": "log-6-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-7-hangs', 'order', 'log-7-hangs', 'Shipped', '{"name": "log-7-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-8-hangs', 'order', 'log-8-hangs', 'Shipped', '{"name": "log-8-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-9-hangs', 'order', 'log-9-hangs', 'Shipped', '{"name": "log-9-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-undeletable', 'order', 'log-undeletable', 'Paid', '{"name": "log-undeletable", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-unreadable', 'order', 'log-unreadable', 'Paid', '{"name": "log-unreadable", "amount": 10, "account": "open"}', '[1]', '2020-03-01 08:00:00.500000'),
    ('log-waiting', 'order', 'log-waiting', 'Paid', '{"name": "log-waiting", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000');

CREATE TABLE `log_reference` (
  `event_id` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`event_id`),
  CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO log_reference (`event_id`) VALUES
    ('log-undeletable');

CREATE TABLE `log_retry` (
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `aggregate_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `event_type` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `payload` longblob,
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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO log_retry (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('log-fails', '2', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2026-12-31 06:13:03.643237', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.550357', NULL, '0', NULL, NULL, '................................................'),
    ('log-rejected', '1', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.596044', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.596044', NULL, NULL, NULL, NULL, '................................................');

CREATE TABLE `outbox_event` (
  `event_id` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `aggregate_type` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_id` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `event_type` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `payload` json DEFAULT NULL,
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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=19 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('267ecbb1-0a28-8e8f-aed3-9e53a4372502', '18', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "amount": 10, "account": "open"}', '{"tenant": "7", "consign-outbox": "main", "consign-payload": "{\\"name\\": \\"push-new\\", \\"amount\\": 10, \\"account\\": \\"open\\"}", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2026-12-31 05:13:12.076157', NULL, NULL, NULL, NULL, '2026-12-31 05:13:12.076157', NULL, NULL, NULL, NULL, '................................................'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', '9', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "amount": 10, "account": "open"}', '{"tenant": "7", "consign-outbox": "main", "consign-payload": "{\\"name\\": \\"push-rejected\\", \\"amount\\": 10, \\"account\\": \\"open\\"}", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'DEAD', '2', '2026-12-31 05:12:44.866620', NULL, NULL, 'dead', 'the handler failed with status 422', '2026-12-31 05:12:44.866620', NULL, '0', NULL, NULL, NULL),
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', '11', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "amount": 10, "account": "open"}', '{"tenant": "7", "consign-outbox": "main", "consign-payload": "{\\"name\\": \\"push-fails\\", \\"amount\\": 10, \\"account\\": \\"open\\"}", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2026-12-31 06:12:48.979988', NULL, NULL, 'released', 'the handler failed with status 500', '2026-12-31 05:12:48.499788', NULL, '0', NULL, NULL, NULL),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', '13', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "amount": 10, "account": "open"}', '{"tenant": "7", "consign-outbox": "main", "consign-payload": "{\\"name\\": \\"push-hangs\\", \\"amount\\": 10, \\"account\\": \\"open\\"}", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENDING', '1', '2026-12-31 05:12:49.833985', '2d710b29ff740becacb4e0ed99a1470d', '2026-12-31 06:12:49.925191', NULL, NULL, '2026-12-31 05:12:49.833985', NULL, NULL, NULL, NULL, NULL),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '7', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "amount": 10, "account": "open"}', '{"tenant": "7", "consign-outbox": "main", "consign-payload": "{\\"name\\": \\"push-sent\\", \\"amount\\": 10, \\"account\\": \\"open\\"}", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENT', '1', '2026-12-31 05:12:42.558051', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:42.558051', '2026-12-31 05:12:43.005249', NULL, 'relay', '2026-12-31 05:12:42.630095', NULL),
    ('call-hangs', '16', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2026-12-31 05:12:52.480360', '54f0dc56e5dd4c1192321d7e786d0985', '2026-12-31 06:12:52.587667', NULL, NULL, '2026-12-31 05:12:52.480360', NULL, NULL, NULL, NULL, NULL),
    ('conflict', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "amount": 99, "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2026-12-31 05:12:38.343445', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:38.343445', '2026-12-31 05:12:38.475992', NULL, 'relay', '2026-12-31 05:12:38.385628', NULL),
    ('dead', '5', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "amount": 10, "account": "open"}', '[1]', NULL, NULL, 'DEAD', '1', '2026-12-31 05:12:41.624209', NULL, NULL, 'dead', 'headers: an array instead of an object', '2026-12-31 05:12:41.624209', NULL, NULL, NULL, NULL, NULL),
    ('dead-delivery', '1', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "amount": 10, "account": "closed"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:31.240154', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:31.240154', '2026-12-31 05:12:32.943683', NULL, 'relay', '2026-12-31 05:12:32.723144', NULL),
    ('new', '17', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2026-12-31 05:13:08.576620', NULL, NULL, NULL, NULL, '2026-12-31 05:13:08.576620', NULL, NULL, NULL, NULL, '................................................'),
    ('parked', '4', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "amount": 10, "account": "late"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:40.471745', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:40.471745', '2026-12-31 05:12:40.752932', NULL, 'relay', '2026-12-31 05:12:40.619644', NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:47.785750', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:47.785750', '2026-12-31 05:12:48.065318', NULL, 'relay', '2026-12-31 05:12:47.886229', NULL),
    ('push-hangs', '12', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:49.521669', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:49.521669', '2026-12-31 05:12:49.719786', NULL, 'relay', '2026-12-31 05:12:49.610486', NULL),
    ('push-new', '15', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:51.897619', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:51.897619', '2026-12-31 05:12:52.050013', NULL, 'relay', '2026-12-31 05:12:52.003506', NULL),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:44.326073', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:44.326073', '2026-12-31 05:12:44.561441', NULL, 'relay', '2026-12-31 05:12:44.459409', NULL),
    ('push-sent', '6', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:42.172416', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:42.172416', '2026-12-31 05:12:42.333199', NULL, 'relay', '2026-12-31 05:12:42.261458', NULL),
    ('queued', '14', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:51.352838', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:51.352838', '2026-12-31 05:12:51.638107', NULL, 'relay', '2026-12-31 05:12:51.535779', NULL),
    ('sent', '2', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-31 05:12:34.731922', NULL, NULL, 'confirmed', NULL, '2026-12-31 05:12:34.731922', '2026-12-31 05:12:35.401681', NULL, 'relay', '2026-12-31 05:12:35.092879', NULL);

CREATE TABLE `shop_event` (
  `id` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate_id` varchar(40) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `type` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` json DEFAULT NULL,
  `headers` text COLLATE utf8mb4_0900_bin,
  `occurred_at` datetime(6) NOT NULL,
  `status` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT 'pending',
  `sent_at` datetime(6) DEFAULT NULL,
  `attempts` int NOT NULL DEFAULT '0',
  `last_error` text COLLATE utf8mb4_0900_bin,
  PRIMARY KEY (`id`),
  KEY `shop_event_status` (`status`,`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO shop_event (`id`, `aggregate_id`, `type`, `payload`, `headers`, `occurred_at`, `status`, `sent_at`, `attempts`, `last_error`) VALUES
    ('shop-fails', 'shop-fails', 'Shipped', '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'pending', NULL, '0', NULL),
    ('shop-hangs', 'shop-hangs', 'Shipped', '{"name": "shop-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'pending', NULL, '0', NULL),
    ('shop-rejected', 'shop-rejected', 'Shipped', '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'failed', NULL, '1', 'the provider answered 402'),
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'sent', '2026-12-31 05:12:55.356892', '0', NULL),
    ('shop-unreadable', 'shop-unreadable', 'Paid', '{"name": "shop-unreadable", "amount": 10, "account": "open"}', '[1]', '2020-03-01 08:00:00.500000', 'pending', NULL, '0', NULL),
    ('shop-waiting', 'shop-waiting', 'Paid', '{"name": "shop-waiting", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'pending', NULL, '0', NULL);

CREATE TABLE `shop_retry` (
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sequence` bigint NOT NULL AUTO_INCREMENT,
  `aggregate_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `aggregate_version` bigint DEFAULT NULL,
  `event_type` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `business_key` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `payload` longblob,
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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO shop_retry (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('shop-fails', '2', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2026-12-31 06:12:58.756055', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.575570', NULL, '0', NULL, NULL, '................................................'),
    ('shop-rejected', '1', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.529948', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.529948', NULL, NULL, NULL, NULL, '................................................');
