-- Written by `cargo xtask dump` with release ef958a61. Do not edit.
-- Unix time: 1798902696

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
    ('1', 'dead', '3c38985cd92f1489dda7d1c38bd2b27a', 'relay', '2027-01-02 15:11:08.438607', '2027-01-02 15:11:08.494517', 'dead', 'headers: an array instead of an object'),
    ('2', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '8fe8dcef423b572ea189dcd6a367cb8a', 'relay', '2027-01-02 15:11:11.516528', '2027-01-02 15:11:11.650984', 'retry', 'the handler failed with status 422'),
    ('3', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '1aac344ec4191159bed1d5bb67f500f1', 'relay', '2027-01-02 15:11:12.344979', '2027-01-02 15:11:12.575802', 'dead', 'the handler failed with status 422'),
    ('4', '6aa37987-c23c-8458-8b66-720cdceb2ff0', '7ce5a35aa7640d92c0bd35cb461b5dee', 'relay', '2027-01-02 15:11:14.080338', '2027-01-02 15:11:14.229070', 'released', 'the handler failed with status 500'),
    ('5', 'shop-rejected', '57e3f9a1d30c67ab3b25306203828a54', 'relay', '2027-01-02 15:11:20.528453', '2027-01-02 15:11:20.696934', 'dead', 'the provider answered 402'),
    ('6', 'shop-fails', '8e5b0ee5ce1033a9385ced7a88778203', 'relay', '2027-01-02 15:11:22.036979', '2027-01-02 15:11:22.072415', 'released', 'unknown: the provider answered 500'),
    ('7', 'log-rejected', '4cfededc13f370d4c5215deb447ae715', 'relay', '2027-01-02 15:11:24.720991', '2027-01-02 15:11:24.759408', 'dead', 'the provider answered 402'),
    ('8', 'log-fails', 'af1e9e23de8014247c115953115c39a7', 'relay', '2027-01-02 15:11:25.401522', '2027-01-02 15:11:25.424202', 'released', 'unknown: the provider answered 500');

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
    ('1', '2027-01-02 15:10:58.328284', 'operator', 'adopt_publish', 'log_event', NULL),
    ('2', '2027-01-02 15:11:29.976970', 'operator', 'pause', 'consumer points', NULL);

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
    ('1', 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-02T15:11:05.603650Z","cloudEvents:type":"Paid","consign-outbox":"main"}', '{"name": "sent", "account": "open", "amount": 99}', '49', '{"name": "sent", "account": "open", "amount": 10}', '49', '1', '2027-01-02 15:11:06.809199', '2027-01-02 15:11:06.809199', NULL, NULL);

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
    ('1', 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', '2', '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-02T15:10:58.882302Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', '{"name": "dead-delivery", "account": "closed", "amount": 10}', '60', '1', '2027-01-02 15:11:04.203186', '2027-01-02 15:11:04.203186', NULL, NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '2f4200e123f894231659121314803693', '2027-01-02 15:11:14.168105', '2027-01-02 15:11:14.187535', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, '70c3a74cf1e21d1c55794b8713005b5a', '2027-01-02 15:11:18.121033', '2027-01-02 15:21:18.114049', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, 'c47a90a909126284aece19895c8085ee', '2027-01-02 15:11:27.098913', '2027-01-02 15:21:27.095939', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a48fc1b2ff80a959005b04345f764dff20ee314e00344721d1f03cbc3b6d7f88'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, '12ce689266db6c81d0081cad4092913b', '2027-01-02 15:11:27.041024', '2027-01-02 15:21:27.038773', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9a00d4d00a794e29783291a7cd99892ce81428440dd33eaa8c8c552a661676f0'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '5482fef38feb3f5f5ab663f4ab943650', '2027-01-02 15:11:27.098913', '2027-01-02 15:21:27.086039', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '0772ef6ab382972e50b86a151f9c630802eee3ce0d4338f950c04919f58a41a2'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, 'b1c7ce15f0c1ea9d96d4b73fe31f2491', '2027-01-02 15:11:27.122933', '2027-01-02 15:21:27.109898', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '93075d8c68fccdea7308847067cbfa10bec8d354a785a11f22f4c6861ab6ebee'),
    ('log-fails', 'log_retry', 'carrier', NULL, '0796f51c565bc2e07e3605f03d35ec1a', '2027-01-02 15:11:25.337657', '2027-01-02 15:11:25.374070', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'b7402ee4a3fd8e032278ae71861d90b0c327e7a4bdb255e1bff879b1e35dabbe'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, 'f246b5b2648945b67b3111056a0ab976', '2027-01-02 15:11:21.828020', '2027-01-02 15:11:21.931947', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '08f433129350f505bdddaaaa39770187f7eebd2b7888043c33ddbdab58676f37'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, '2729528b20eaf1b256c86a0f9a504699', '2027-01-02 15:11:23.274533', '2027-01-02 15:21:23.274013', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'daba050aa929575f47760f9081f191aa4d9ee3f8f786dc8ffd7e7ecc456c6f2c');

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
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-02 15:11:12.657550', '2027-01-02 15:11:12.657550', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-02 15:11:10.203908', '2027-01-02 15:11:10.203908', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-02 15:11:24.859007', '6a9a9b5cc343e1db366911952f77aafa67268b7e438eed9c95ea480a027c753e'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-02 15:11:20.810038', 'fb9bd9e96d8f4cb6baded837fc159012315f34809fb70808ead9a677ddcfa6fe');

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
    ('10000000', '660000000', '1798902660000000', '2', '0', '3041', '2', '1', '2', '668', '1', '1', NULL, NULL),
    ('10000000', '670000000', '1798902670000000', '5', '0', '1343', '5', '1', '6', '2132', '4', '2', NULL, NULL),
    ('10000000', '680000000', '1798902680000000', '4', '2', '215853079842', '4', '0', '1', '0', '0', '1', NULL, NULL),
    ('300000000', '54600000000', '1798902600000000', '11', '2', '215853084226', '11', '2', '9', '2800', '5', '4', NULL, NULL),
    ('3600000000', '226800000000', '1798902000000000', '11', '2', '215853084226', '11', '2', '9', '2800', '5', '4', NULL, NULL);

CREATE TABLE `consign_intake` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `existing_rows` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `open_terms` bigint NOT NULL,
  `rows_met` bigint NOT NULL,
  PRIMARY KEY (`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_intake (`outbox`, `existing_rows`, `open_terms`, `rows_met`) VALUES
    ('log_event', 'publish', '1', '5'),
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
    ('2', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-02T15:11:07.248822Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '4', NULL, NULL, '2027-01-02 15:11:23.318373', NULL, NULL, '2027-01-02 15:11:07.813926');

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
    ('log_retry', '0', '0', 'relay-ae526120', 'ed291aa502ea466699800cc69232e23b', '2027-01-02 16:11:26.682228'),
    ('shop_retry', '0', '0', 'relay-7c3078ed', 'df9024eec15244d0becedcf9ec0d4188', '2027-01-02 16:11:27.111859');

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
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`log_reference`, CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)) (1451)', '1', '2027-01-02 15:11:28.530703'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', '1', '2027-01-02 15:11:28.023641'),
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', '2', '2027-01-02 15:11:28.716228');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_pause (`subject`, `paused_at`, `actor`, `note`) VALUES
    ('consumer points', '2027-01-02 15:11:29.974351', 'operator', NULL);

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_process (`subject`, `holder`, `held_until`, `facts`) VALUES
    ('consumers', '9b43c0e6-3132-497d-971c-754b27edab92', '2056-12-25 15:10:59.515811', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}"},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}"}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('leaders 5faedc2bc59b107734425ba52d7502d7', '5faedc2bc59b107734425ba52d7502d7', '2027-01-02 15:11:34.752006', '1986a11f7582de1d\n2'),
    ('pending 616f428771a9d70be4a5d7596a97ab31', '616f428771a9d70be4a5d7596a97ab31', '2027-01-02 15:11:41.984295', '\nlog_event\n\nno `pending`'),
    ('pending d6abdac246c470334d1ad7230efccd6d', 'd6abdac246c470334d1ad7230efccd6d', '2027-01-02 15:11:42.324816', '\nshop_event\nstatus="pending"\n`pending = { status = "pending" }`'),
    ('verification billing', '1970654f-3dff-4ca9-85d3-f9079aa92d32', '2027-01-09 15:11:02.783474', 'state {"verification":{"since":{"secs":1798902659,"nanos":998101000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:10:58.882302","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902659,"nanos":998101000},"sent_before":{"secs":1798902662,"nanos":544033687},"checked_at":{"secs":1798902660,"nanos":150733000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1798902660,"nanos":150733000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902659,"nanos":998101000},"end":{"secs":1798902660,"nanos":150733000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1798902660,"nanos":150733000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16685600734574544157,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', 'd8a1b3cc-6cf4-4854-a6ae-6b538e829040', '2027-01-09 15:11:02.828978', 'state {"verification":{"since":{"secs":1798902660,"nanos":114814000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:10:58.882302","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902660,"nanos":114814000},"sent_before":{"secs":1798902662,"nanos":554734651},"checked_at":{"secs":1798902660,"nanos":194076000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1798902660,"nanos":194076000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902660,"nanos":114814000},"end":{"secs":1798902660,"nanos":194076000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1798902660,"nanos":194076000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":8556445246977061536,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification points', '43e621c4-4cd8-463f-a61e-95e6c7cd3db4', '2027-01-09 15:11:02.605783', 'state {"verification":{"since":{"secs":1798902659,"nanos":881652000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:10:58.882302","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902659,"nanos":881652000},"sent_before":{"secs":1798902662,"nanos":541516766},"checked_at":{"secs":1798902660,"nanos":53775000},"found":{"matched":0,"failed":1,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1798902660,"nanos":53775000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902659,"nanos":881652000},"end":{"secs":1798902660,"nanos":53775000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1798902660,"nanos":53775000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16247270431386306220,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier billing', 'abfee752-c293-4226-b342-44394001a7d8', '2027-01-02 15:12:30.137089', ''),
    ('verifier billing:pushed', 'abfee752-c293-4226-b342-44394001a7d8', '2027-01-02 15:12:30.188951', ''),
    ('verifier points', 'abfee752-c293-4226-b342-44394001a7d8', '2027-01-02 15:12:29.758452', '');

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
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-02 15:11:13.969171', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-02 15:11:15.037079', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-02 15:11:30.741226', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-02 15:11:11.278649', NULL),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-02 15:11:09.667910', NULL),
    ('points', 'sent', 'sent', NULL, NULL, '1', '2027-01-02 15:11:03.876025', '10');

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
    ('log-8-hangs', 'e88f90c9-c7db-84a8-94d2-f5f09192ed7c'),
    ('log-5-hangs', '40403543-2436-8e28-9297-064ebf7dcfe0'),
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
    ('log-fails', '2', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:11:25.525602', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.509399', NULL, '0', NULL, NULL, '................................................'),
    ('log-rejected', '1', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.537552', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.537552', NULL, NULL, NULL, NULL, '................................................');

CREATE TABLE `outbox_event` (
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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=19 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('267ecbb1-0a28-8e8f-aed3-9e53a4372502', '18', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2027-01-02 15:11:30.780221', NULL, NULL, NULL, NULL, '2027-01-02 15:11:30.780221', NULL, NULL, NULL, NULL, '................................................'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', '9', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'DEAD', '2', '2027-01-02 15:11:11.315435', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-02 15:11:11.315435', NULL, '0', NULL, NULL, NULL),
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', '11', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2027-01-02 16:11:14.369593', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-02 15:11:13.988265', NULL, '0', NULL, NULL, NULL),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', '13', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENDING', '1', '2027-01-02 15:11:15.066985', '9c28ee33027f39b27d83f2c058ec1af9', '2027-01-02 16:11:15.130271', NULL, NULL, '2027-01-02 15:11:15.066985', NULL, NULL, NULL, NULL, NULL),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '7', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENT', '1', '2027-01-02 15:11:09.682764', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:09.682764', '2027-01-02 15:11:10.159211', NULL, 'relay', '2027-01-02 15:11:09.797012', NULL),
    ('call-hangs', '16', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-02 15:11:17.976441', '3dcddc68fe975b99fa5f1ac4bc78a4ab', '2027-01-02 16:11:18.077117', NULL, NULL, '2027-01-02 15:11:17.976441', NULL, NULL, NULL, NULL, NULL),
    ('conflict', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', '1', '2027-01-02 15:11:05.603650', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:05.603650', '2027-01-02 15:11:05.871185', NULL, 'relay', '2027-01-02 15:11:05.722992', NULL),
    ('dead', '5', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', '1', '2027-01-02 15:11:08.330134', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-02 15:11:08.330134', NULL, NULL, NULL, NULL, NULL),
    ('dead-delivery', '1', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:10:58.882302', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:10:58.882302', '2027-01-02 15:11:01.008921', NULL, 'relay', '2027-01-02 15:11:00.822484', NULL),
    ('new', '17', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:11:28.568399', NULL, NULL, NULL, NULL, '2027-01-02 15:11:28.568399', NULL, NULL, NULL, NULL, '................................................'),
    ('parked', '4', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:07.248822', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:07.248822', '2027-01-02 15:11:07.458598', NULL, 'relay', '2027-01-02 15:11:07.350618', NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:13.493738', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:13.493738', '2027-01-02 15:11:13.711004', NULL, 'relay', '2027-01-02 15:11:13.644309', NULL),
    ('push-hangs', '12', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:14.733450', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:14.733450', '2027-01-02 15:11:14.976242', NULL, 'relay', '2027-01-02 15:11:14.834916', NULL),
    ('push-new', '15', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:17.115711', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:17.115711', '2027-01-02 15:11:17.332963', NULL, 'relay', '2027-01-02 15:11:17.224524', NULL),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:10.782625', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:10.782625', '2027-01-02 15:11:11.072925', NULL, 'relay', '2027-01-02 15:11:10.929321', NULL),
    ('push-sent', '6', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:09.099066', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:09.099066', '2027-01-02 15:11:09.411550', NULL, 'relay', '2027-01-02 15:11:09.310493', NULL),
    ('queued', '14', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:16.716051', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:16.716051', '2027-01-02 15:11:16.822065', NULL, 'relay', '2027-01-02 15:11:16.788261', NULL),
    ('sent', '2', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:11:03.263137', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:11:03.263137', '2027-01-02 15:11:03.741026', NULL, 'relay', '2027-01-02 15:11:03.572630', NULL);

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
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'sent', '2027-01-02 15:11:19.750644', '0', NULL),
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
    ('shop-fails', '2', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:11:22.214204', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.521965', NULL, '0', NULL, NULL, '................................................'),
    ('shop-rejected', '1', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.530706', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.530706', NULL, NULL, NULL, NULL, '................................................');
