-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130191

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
    ('1', 'dead', 'b5e263913546e6dc7a6a8be9432387b6', 'relay', '2027-01-05 06:23:04.099139', '2027-01-05 06:23:04.100660', 'dead', 'headers: an array instead of an object'),
    ('2', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '56891ebf89c7e408a60bfde364500627', 'relay', '2027-01-05 06:23:05.015293', '2027-01-05 06:23:05.045895', 'retry', 'the handler failed with status 422'),
    ('3', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'f4a94cbc94e0cb83b347bef08e7697cc', 'relay', '2027-01-05 06:23:05.111389', '2027-01-05 06:23:05.153390', 'dead', 'the handler failed with status 422'),
    ('4', '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'a0a31fa0bd27e628a8d95b91c77fb9be', 'relay', '2027-01-05 06:23:05.664571', '2027-01-05 06:23:05.687170', 'released', 'the handler failed with status 500'),
    ('5', 'shop-rejected', '86860f71fd53ab24f754712461265e73', 'relay', '2027-01-05 06:23:07.097822', '2027-01-05 06:23:07.099387', 'dead', 'the provider answered 402'),
    ('6', 'shop-fails', 'f9eecad9cdaf6850d3a6076ae0c1a3f4', 'relay', '2027-01-05 06:23:07.410081', '2027-01-05 06:23:07.414517', 'released', 'unknown: the provider answered 500'),
    ('7', 'log-rejected', '7149b470bee67cdd51ae2f74fc00a165', 'relay', '2027-01-05 06:23:07.946364', '2027-01-05 06:23:07.956163', 'dead', 'the provider answered 402'),
    ('8', 'log-fails', 'ef9725192d1e73d418e2b1e1571fe07e', 'relay', '2027-01-05 06:23:08.157788', '2027-01-05 06:23:08.162283', 'released', 'unknown: the provider answered 500');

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
    ('1', '2027-01-05 06:23:02.582067', 'operator', 'adopt_publish', 'log_event', NULL),
    ('2', '2027-01-05 06:23:09.343174', 'operator', 'pause', 'consumer points', NULL);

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
    ('1', 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-05T06:23:03.490409Z","cloudEvents:type":"Paid","consign-outbox":"main"}', '{"name": "sent", "account": "open", "amount": 99}', '49', '{"name": "sent", "account": "open", "amount": 10}', '49', '1', '2027-01-05 06:23:03.635903', '2027-01-05 06:23:03.635903', NULL, NULL);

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
    ('1', 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', '2', '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-05T06:23:02.633828Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', '{"name": "dead-delivery", "account": "closed", "amount": 10}', '60', '1', '2027-01-05 06:23:03.229453', '2027-01-05 06:23:03.229453', NULL, NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, 'f5fc1f56bdd72f3e77835ea76900c2c9', '2027-01-05 06:23:05.675297', '2027-01-05 06:23:05.677707', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, '4f9bdafb23fcc49d8d20d55a581e43e4', '2027-01-05 06:23:06.594153', '2027-01-05 06:33:06.592519', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, 'e365dd38905936221517d62c44a3382e', '2027-01-05 06:23:08.593704', '2027-01-05 06:33:08.592470', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a48fc1b2ff80a959005b04345f764dff20ee314e00344721d1f03cbc3b6d7f88'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, '9a11eb47c9874bbfbf26c3f1aef2b292', '2027-01-05 06:23:08.582787', '2027-01-05 06:33:08.582394', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9a00d4d00a794e29783291a7cd99892ce81428440dd33eaa8c8c552a661676f0'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '7117f1e5f436bc1f6dced0a106d7d3b9', '2027-01-05 06:23:08.593704', '2027-01-05 06:33:08.593124', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '0772ef6ab382972e50b86a151f9c630802eee3ce0d4338f950c04919f58a41a2'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, '3569a58d74bbc25f27c469564a71fa98', '2027-01-05 06:23:08.594020', '2027-01-05 06:33:08.593181', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '93075d8c68fccdea7308847067cbfa10bec8d354a785a11f22f4c6861ab6ebee'),
    ('log-fails', 'log_retry', 'carrier', NULL, '1cb902b6099574caa45923e2392c89a9', '2027-01-05 06:23:08.133635', '2027-01-05 06:23:08.145710', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'b7402ee4a3fd8e032278ae71861d90b0c327e7a4bdb255e1bff879b1e35dabbe'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, '4ceabcf31565f90dd85a350abd59c25b', '2027-01-05 06:23:07.378771', '2027-01-05 06:23:07.388559', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '08f433129350f505bdddaaaa39770187f7eebd2b7888043c33ddbdab58676f37'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, '43b85069b1f912faa961608a582c9601', '2027-01-05 06:23:07.687627', '2027-01-05 06:33:07.686999', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'daba050aa929575f47760f9081f191aa4d9ee3f8f786dc8ffd7e7ecc456c6f2c');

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
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:23:05.166416', '2027-01-05 06:23:05.166416', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:23:04.607093', '2027-01-05 06:23:04.607093', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-05 06:23:07.967792', '6a9a9b5cc343e1db366911952f77aafa67268b7e438eed9c95ea480a027c753e'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-05 06:23:07.102379', 'fb9bd9e96d8f4cb6baded837fc159012315f34809fb70808ead9a677ddcfa6fe');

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
    ('10000000', '1380000000', '1799130180000000', '0', '0', '0', '0', '1', '4', '917', '5', '1', NULL, NULL),
    ('300000000', '22800000000', '1799130000000000', '0', '0', '0', '0', '1', '4', '917', '5', '1', NULL, NULL),
    ('3600000000', '453600000000', '1799128800000000', '0', '0', '0', '0', '1', '4', '917', '5', '1', NULL, NULL);

CREATE TABLE `consign_intake` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `existing_rows` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `open_terms` bigint NOT NULL,
  `rows_met` bigint NOT NULL,
  PRIMARY KEY (`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_intake (`outbox`, `existing_rows`, `open_terms`, `rows_met`) VALUES
    ('log_event', 'publish', '1', '1'),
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
) ENGINE=InnoDB AUTO_INCREMENT=4 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `aggregate`, `version`, `due_at`, `lease_token`, `locked_until`, `parked_at`) VALUES
    ('2', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:23:03.726636Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '2', NULL, NULL, '2027-01-05 06:23:07.174390', NULL, NULL, '2027-01-05 06:23:03.906337');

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
    ('log_retry', '0', '0', 'relay-18370fef', 'b5a2fc7b27f043f78893d6317a215e89', '2027-01-05 07:23:06.909232'),
    ('shop_retry', '0', '0', 'relay-14247e15', '04ab1c5b6ab641afa80c14f2f46e26ee', '2027-01-05 07:23:06.976052');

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
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`log_reference`, CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)) (1451)', '1', '2027-01-05 06:23:10.519431'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', '1', '2027-01-05 06:23:10.315063'),
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', '1', '2027-01-05 06:23:09.580607');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_pause (`subject`, `paused_at`, `actor`, `note`) VALUES
    ('consumer points', '2027-01-05 06:23:09.342510', 'operator', NULL);

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_process (`subject`, `holder`, `held_until`, `facts`) VALUES
    ('consumers', '852e5075-1158-451c-9781-864d9f48c8fb', '2056-12-28 06:23:02.708178', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}"},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}"}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('destinations', '9f4291a8-aa4d-4420-9941-33cafcd69bba', '2056-12-28 06:23:02.989554', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:38563"}]},{"table":"log_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:38563"}]},{"table":"shop_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:38563"}]}]}'),
    ('leaders 2e63a962cf9f55a07171dee66b7fbb65', '2e63a962cf9f55a07171dee66b7fbb65', '2027-01-05 06:23:15.897708', '1986a11f7582de1d\n2'),
    ('pending 14723e6066217dd782d49653ba7ae203', '14723e6066217dd782d49653ba7ae203', '2027-01-05 06:23:23.033845', '\nshop_event\nstatus="pending"\n`pending = { status = "pending" }`'),
    ('pending 80635195e7bb5146f681892f14cb1aa6', '80635195e7bb5146f681892f14cb1aa6', '2027-01-05 06:23:23.025861', '\nlog_event\n\nno `pending`'),
    ('verification billing', 'e437f3fd-db49-4107-83e8-cfcacfc29fc0', '2027-01-12 06:23:02.817476', 'state {"verification":{"since":{"secs":1799130182,"nanos":815740591},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130182,"nanos":745418000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130182,"nanos":815740591},"end":{"secs":1799130182,"nanos":745418000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799130182,"nanos":745418000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16685600734574544157,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', 'b70950b5-9e74-4545-b08b-6f937569e1fa', '2027-01-12 06:23:02.818056', 'state {"verification":{"since":{"secs":1799130182,"nanos":813193317},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130182,"nanos":746883000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130182,"nanos":813193317},"end":{"secs":1799130182,"nanos":746883000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799130182,"nanos":746883000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":8556445246977061536,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification points', 'a8685a30-8252-4526-996e-342bc83bac68', '2027-01-12 06:23:02.816761', 'state {"verification":{"since":{"secs":1799130182,"nanos":813430785},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130182,"nanos":739190000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130182,"nanos":813430785},"end":{"secs":1799130182,"nanos":739190000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799130182,"nanos":739190000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16247270431386306220,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier billing', 'ca4b230e-44f3-4eb4-a67b-7ef12eba01a9', '2027-01-05 06:24:32.745058', ''),
    ('verifier billing:pushed', 'ca4b230e-44f3-4eb4-a67b-7ef12eba01a9', '2027-01-05 06:24:32.746556', ''),
    ('verifier points', 'ca4b230e-44f3-4eb4-a67b-7ef12eba01a9', '2027-01-05 06:24:32.733797', '');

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
  PRIMARY KEY (`consumer_name`,`business_key`),
  KEY `idx_push` (`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`, `amount`) VALUES
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-05 06:23:05.568535', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-05 06:23:05.901234', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-05 06:23:09.492632', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-05 06:23:04.966057', NULL),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2027-01-05 06:23:04.387189', NULL),
    ('points', 'sent', 'sent', NULL, NULL, '1', '2027-01-05 06:23:03.214397', '10');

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
    ('log-fails', '2', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:08.262945', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.508077', NULL, '0', NULL, NULL, '................................................'),
    ('log-rejected', '1', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.504466', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.504466', NULL, NULL, NULL, NULL, '................................................');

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
    ('267ecbb1-0a28-8e8f-aed3-9e53a4372502', '18', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2027-01-05 06:23:09.494028', NULL, NULL, NULL, NULL, '2027-01-05 06:23:09.494028', NULL, NULL, NULL, NULL, '................................................'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', '9', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'DEAD', '2', '2027-01-05 06:23:04.969519', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:23:04.969519', NULL, '0', NULL, NULL, NULL),
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', '11', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2027-01-05 07:23:05.787877', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:23:05.573718', NULL, '0', NULL, NULL, NULL),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', '13', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENDING', '1', '2027-01-05 06:23:05.904428', '6680d4835a7b3ea42a2f5220b21c8f08', '2027-01-05 07:23:05.946817', NULL, NULL, '2027-01-05 06:23:05.904428', NULL, NULL, NULL, NULL, NULL),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '7', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENT', '1', '2027-01-05 06:23:04.388605', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:04.388605', '2027-01-05 06:23:04.603231', NULL, 'relay', '2027-01-05 06:23:04.454859', NULL),
    ('call-hangs', '16', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-05 06:23:06.551198', 'b4078298601f888272047732204fffd3', '2027-01-05 07:23:06.588182', NULL, NULL, '2027-01-05 06:23:06.551198', NULL, NULL, NULL, NULL, NULL),
    ('conflict', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', '1', '2027-01-05 06:23:03.490409', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:03.490409', '2027-01-05 06:23:03.562501', NULL, 'relay', '2027-01-05 06:23:03.551168', NULL),
    ('dead', '5', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', '1', '2027-01-05 06:23:04.026443', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-05 06:23:04.026443', NULL, NULL, NULL, NULL, NULL),
    ('dead-delivery', '1', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:02.633828', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:02.633828', '2027-01-05 06:23:02.992990', NULL, 'relay', '2027-01-05 06:23:02.967566', NULL),
    ('new', '17', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:09.054492', NULL, NULL, NULL, NULL, '2027-01-05 06:23:09.054492', NULL, NULL, NULL, NULL, '................................................'),
    ('parked', '4', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:03.726636', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:03.726636', '2027-01-05 06:23:03.819856', NULL, 'relay', '2027-01-05 06:23:03.734438', NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:05.285603', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:05.285603', '2027-01-05 06:23:05.405377', NULL, 'relay', '2027-01-05 06:23:05.300055', NULL),
    ('push-hangs', '12', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:05.778936', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:05.778936', '2027-01-05 06:23:05.941920', NULL, 'relay', '2027-01-05 06:23:05.859268', NULL),
    ('push-new', '15', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:06.344113', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:06.344113', '2027-01-05 06:23:06.490607', NULL, 'relay', '2027-01-05 06:23:06.407709', NULL),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:04.744320', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:04.744320', '2027-01-05 06:23:04.855474', NULL, 'relay', '2027-01-05 06:23:04.822268', NULL),
    ('push-sent', '6', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:04.185401', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:04.185401', '2027-01-05 06:23:04.351496', NULL, 'relay', '2027-01-05 06:23:04.278336', NULL),
    ('queued', '14', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:06.203509', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:06.203509', '2027-01-05 06:23:06.238526', NULL, 'relay', '2027-01-05 06:23:06.225735', NULL),
    ('sent', '2', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:23:03.151837', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:23:03.151837', '2027-01-05 06:23:03.243565', NULL, 'relay', '2027-01-05 06:23:03.178449', NULL);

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
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'sent', '2027-01-05 06:23:06.892339', '0', NULL),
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
    ('shop-fails', '2', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:23:07.520798', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.509346', NULL, '0', NULL, NULL, '................................................'),
    ('shop-rejected', '1', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.503719', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.503719', NULL, NULL, NULL, NULL, '................................................');
