-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474751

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
    ('1', 'dead', '4849018af87489e57e0ec44e08918354', 'relay', '2027-01-09 06:05:37.984925', '2027-01-09 06:05:38.001730', 'dead', 'headers: an array instead of an object'),
    ('2', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '3106caf0b9a610ec43063969035387a3', 'relay', '2027-01-09 06:05:39.098600', '2027-01-09 06:05:39.162680', 'retry', 'the handler failed with status 422'),
    ('3', '35cc30a3-7c0b-8220-aedc-a3282483a33e', '958f409c9d20c765c51a5ac69099681f', 'relay', '2027-01-09 06:05:39.440720', '2027-01-09 06:05:39.566312', 'dead', 'the handler failed with status 422'),
    ('4', '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'ab9e7aa1368da3566c9a2bccc2d868df', 'relay', '2027-01-09 06:05:40.222246', '2027-01-09 06:05:40.275949', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    ('5', 'shop-rejected', '191370dc7b4cfb005f5d70cf43f61277', 'relay', '2027-01-09 06:05:43.515877', '2027-01-09 06:05:43.540030', 'dead', 'the provider answered 402'),
    ('6', 'shop-fails', '7c484c9d578463b9375c3b534d7d0159', 'relay', '2027-01-09 06:05:44.022670', '2027-01-09 06:05:44.027768', 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)'),
    ('7', 'log-rejected', '5261da7664314b6fd642aca65a37503b', 'relay', '2027-01-09 06:05:45.343555', '2027-01-09 06:05:45.359050', 'dead', 'the provider answered 402'),
    ('8', 'log-fails', '6536885010fdef730d0fb65e7094bdbf', 'relay', '2027-01-09 06:05:45.582106', '2027-01-09 06:05:45.593238', 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)');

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
    ('1', '2027-01-09 06:05:33.300188', 'operator', 'adopt_publish', 'log_event', NULL),
    ('2', '2027-01-09 06:05:47.998014', 'operator', 'pause', 'consumer points', NULL);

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
    ('1', 'points', 'sent', '5b68db8eea3c0d015b2f3a657575f8e056b7e6fea9f5015fa0579dd1cc418210', 'conflict', 'sent', 'outbox=main, amount=99', 'outbox=main, amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:id":"conflict","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:05:36.614448Z","cloudEvents:type":"Paid","consign-outbox":"main"}', '{"name": "sent", "account": "open", "amount": 99}', '49', '{"name": "sent", "account": "open", "amount": 10}', '49', '1', '2027-01-09 06:05:37.208727', '2027-01-09 06:05:37.208727', NULL, NULL);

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
    ('shop_event', 'shop-fails', 'shop-fails', '814369412', '0', '1'),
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
    ('1', 'points', '9bb9397cf3264bf74db152696db689799f86756865fd8b44758f185204c09cd2', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', '2', '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2027-01-09T06:05:33.486462Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","consign-outbox":"main","tenant":"7"}', '{"name": "dead-delivery", "account": "closed", "amount": 10}', '60', '1', '2027-01-09 06:05:36.133360', '2027-01-09 06:05:36.133360', NULL, NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, 'aa3caa0cc3f01a977936af3318d910f4', '2027-01-09 06:05:40.257646', '2027-01-09 06:05:40.265383', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd435c6b494ac05738504e2ac08a2e9ad83ce0b6636e3c2c231ac1fe1f8281463'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'cbfdd4748fc3f880bee0237cde4cf692', '2027-01-09 06:05:42.148914', '2027-01-09 06:15:42.138195', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '7fe74b1709698d95d8fee5e200351ca4b0431c791ecbfe62ac696d131d640851'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, 'f9c192cbb05ebc5cbe574f27f49dac4a', '2027-01-09 06:05:46.544510', '2027-01-09 06:15:46.529981', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a48fc1b2ff80a959005b04345f764dff20ee314e00344721d1f03cbc3b6d7f88'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, '83148f58d01edc7b7f45a817a380aeca', '2027-01-09 06:05:46.515206', '2027-01-09 06:15:46.504173', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9a00d4d00a794e29783291a7cd99892ce81428440dd33eaa8c8c552a661676f0'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '15b02f3de2b3edd9f9e2a2fb6b26f61a', '2027-01-09 06:05:46.654674', '2027-01-09 06:15:46.650731', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '0772ef6ab382972e50b86a151f9c630802eee3ce0d4338f950c04919f58a41a2'),
    ('log-fails', 'log_retry', 'carrier', NULL, 'fffb3ece88850dba32a73c53ef888433', '2027-01-09 06:05:45.551142', '2027-01-09 06:05:45.564527', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'b7402ee4a3fd8e032278ae71861d90b0c327e7a4bdb255e1bff879b1e35dabbe'),
    ('shop-fails', 'shop_retry', 'carrier', NULL, '4ed9e86ef8e4f2803f7555b695e0ac51', '2027-01-09 06:05:43.959575', '2027-01-09 06:05:43.994751', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '08f433129350f505bdddaaaa39770187f7eebd2b7888043c33ddbdab58676f37'),
    ('shop-hangs', 'shop_retry', 'carrier', NULL, 'af78a32b2b5d964c84c9ac63a35dc775', '2027-01-09 06:05:44.714827', '2027-01-09 06:15:44.706292', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'daba050aa929575f47760f9081f191aa4d9ee3f8f786dc8ffd7e7ecc456c6f2c');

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
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:05:39.604969', '2027-01-09 06:05:39.604969', '36bec58f80834e7ceae3abf8477f3b80525722a9b4b994197d5cad6ada344b89'),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', '204', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:05:38.561346', '2027-01-09 06:05:38.561346', '33488988069c1fec8c2288c5f1784e021ca0499f97b3bcbc255958968dc21e87'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-09 06:05:45.369317', '6a9a9b5cc343e1db366911952f77aafa67268b7e438eed9c95ea480a027c753e'),
    ('shop-rejected', 'shop_retry', 'carrier', '410bac52-415f-8f7b-b487-f896d13f2f05', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-09 06:05:43.563960', 'fb9bd9e96d8f4cb6baded837fc159012315f34809fb70808ead9a677ddcfa6fe');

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
    ('10000000', '330000000', '1799474730000000', '0', '0', '0', '0', '1', '2', '248', '1', '1', NULL, NULL),
    ('10000000', '340000000', '1799474740000000', '11', '2', '216425144966', '11', '1', '5', '1140', '4', '3', NULL, NULL),
    ('300000000', '21900000000', '1799474700000000', '11', '2', '216425144966', '11', '2', '7', '1388', '5', '4', NULL, NULL),
    ('3600000000', '194400000000', '1799474400000000', '11', '2', '216425144966', '11', '2', '7', '1388', '5', '4', NULL, NULL);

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
    ('2', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-09T06:05:37.400361Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","consign-outbox":"main","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '2', 'parked', NULL, '2027-01-09 06:05:40.954496', NULL, NULL, '2027-01-09 06:05:37.776142');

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
    ('log_retry', '0', '0', 'relay-ba3359be', '8806181c0ebd488abac1b3ff63036330', '2027-01-09 07:05:43.945166'),
    ('shop_retry', '0', '0', 'relay-293f3b95', '7004484d038e41d7a206b829fa2bf997', '2027-01-09 07:05:43.920268');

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
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`log_reference`, CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)) (1451)', '1', '2027-01-09 06:05:48.148681'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', '1', '2027-01-09 06:05:47.933888'),
    ('shop_event', 'shop-unreadable', 'shop-unreadable', 'headers: an array instead of an object', '2', '2027-01-09 06:05:50.581840');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_pause (`subject`, `paused_at`, `actor`, `note`) VALUES
    ('consumer points', '2027-01-09 06:05:47.995841', 'operator', NULL);

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_process (`subject`, `holder`, `held_until`, `facts`) VALUES
    ('consumers', '2b4879c2-8a59-4db6-819a-0034be2491de', '2057-01-01 06:05:34.041248', 'state {"consumers":[{"name":"billing","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"billing"},"events":[],"key":"{/name}","has_push_to":true},{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('destinations', 'b1864c51-0571-4a5f-8481-4ac261fcc27a', '2057-01-01 06:05:33.921404', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:42577"}]},{"table":"log_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:42577"}]},{"table":"shop_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"billing","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:42577"}]}]}'),
    ('leaders 5a18f994280f8fd25619835a0b87a112', '5a18f994280f8fd25619835a0b87a112', '2027-01-09 06:05:53.467229', '1986a11f7582de1d\n2'),
    ('pending 29bfdb3d0b1b14e18cc2893b5cc0ec7c', '29bfdb3d0b1b14e18cc2893b5cc0ec7c', '2027-01-09 06:06:00.244611', '\nlog_event\n\nno `pending`'),
    ('pending 667433762fed567ae7d12881797c0f0f', '667433762fed567ae7d12881797c0f0f', '2027-01-09 06:06:00.289710', '\nshop_event\nstatus="pending"\n`pending = { status = "pending" }`'),
    ('verification billing', 'e3f9d491-b478-4ed6-8a24-3de8da47124a', '2027-04-09 06:05:35.516739', 'state {"verification":{"since":{"secs":1799474733,"nanos":873559000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:05:33.486462","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474733,"nanos":873559000},"sent_before":{"secs":1799474735,"nanos":434705506},"checked_at":{"secs":1799474734,"nanos":92725000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474734,"nanos":92725000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474733,"nanos":873559000},"end":{"secs":1799474734,"nanos":92725000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799474734,"nanos":92725000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16685600734574544157,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification billing:pushed', 'c58258b1-d13f-434b-9ffd-5e11eaeb0fbe', '2027-04-09 06:05:35.574218', 'state {"verification":{"since":{"secs":1799474733,"nanos":885615000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:05:33.486462","event_id":"dead-delivery"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474733,"nanos":885615000},"sent_before":{"secs":1799474735,"nanos":424302118},"checked_at":{"secs":1799474734,"nanos":284567000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474734,"nanos":284567000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474733,"nanos":885615000},"end":{"secs":1799474734,"nanos":284567000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799474734,"nanos":284567000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":8556445246977061536,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verification points', 'fa135b04-3744-4a2f-a27f-0209b6461544', '2027-04-09 06:05:35.481907', 'state {"verification":{"since":{"secs":1799474733,"nanos":863644000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:05:33.486462","event_id":"dead-delivery"},"state":{"Waiting":{"evidence":"None","since":{"secs":1799474734,"nanos":11692000}}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799474733,"nanos":863644000},"sent_before":{"secs":1799474735,"nanos":444035259},"checked_at":{"secs":1799474734,"nanos":11692000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"dead-delivery","had_records":false}],"caught_up_at":{"secs":1799474734,"nanos":11692000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474733,"nanos":863644000},"end":{"secs":1799474733,"nanos":863644000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":1964953822816772760,"checked_at":{"secs":1799474734,"nanos":11692000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":16247270431386306220,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":1964953822816772760}'),
    ('verifier billing', '94d8dbb6-c47b-4bf5-a9d5-fb257d03ee6e', '2027-01-09 06:07:04.069589', ''),
    ('verifier billing:pushed', '94d8dbb6-c47b-4bf5-a9d5-fb257d03ee6e', '2027-01-09 06:07:04.228304', ''),
    ('verifier points', '94d8dbb6-c47b-4bf5-a9d5-fb257d03ee6e', '2027-01-09 06:07:03.996591', '');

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
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:40.100604', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:40.712061', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:48.430116', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:39.032672', NULL),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:38.361059', NULL),
    ('points', 'sent', 'sent', '@0d6e4079e36703e', NULL, '1', '2027-01-09 06:05:35.967963', '10');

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
    ('log-5-hangs', 'order', 'log-5-hangs', 'Shipped', '{"name": "log-5-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-6-hangs', 'order', 'log-6-hangs', 'Shipped', '{"name": "log-6-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
    ('log-7-hangs', 'order', 'log-7-hangs', 'Shipped', '{"name": "log-7-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000'),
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
    ('log-fails', '2', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:05:45.695823', NULL, NULL, 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)', '2020-03-01 08:00:00.512388', NULL, '0', NULL, NULL, '................................................'),
    ('log-rejected', '1', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.518968', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.518968', NULL, NULL, NULL, NULL, '................................................');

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
    ('267ecbb1-0a28-8e8f-aed3-9e53a4372502', '18', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2027-01-09 06:05:48.440210', NULL, NULL, NULL, NULL, '2027-01-09 06:05:48.440210', NULL, NULL, NULL, NULL, '................................................'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', '9', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'DEAD', '2', '2027-01-09 06:05:39.046634', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:05:39.046634', NULL, '0', NULL, NULL, NULL),
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', '11', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '1', '2027-01-09 07:05:40.380631', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:05:40.111421', NULL, '0', NULL, NULL, NULL),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', '13', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENDING', '1', '2027-01-09 06:05:40.719429', '23f62913e366cff790d0a01543d58c96', '2027-01-09 07:05:40.776233', NULL, NULL, '2027-01-09 06:05:40.719429', NULL, NULL, NULL, NULL, NULL),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '7', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7", "consign-outbox": "main", "consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENT', '1', '2027-01-09 06:05:38.371392', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:38.371392', '2027-01-09 06:05:38.500492', NULL, 'relay', '2027-01-09 06:05:38.421755', NULL),
    ('call-hangs', '16', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-09 06:05:42.039793', 'f7129180f2b44f3f03484a6e5c649529', '2027-01-09 07:05:42.124924', NULL, NULL, '2027-01-09 06:05:42.039793', NULL, NULL, NULL, NULL, NULL),
    ('conflict', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', '1', '2027-01-09 06:05:36.614448', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:36.614448', '2027-01-09 06:05:36.794932', NULL, 'relay', '2027-01-09 06:05:36.748690', NULL),
    ('dead', '5', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "account": "open", "amount": 10}', '[1]', NULL, NULL, 'DEAD', '1', '2027-01-09 06:05:37.926733', NULL, NULL, 'dead', 'headers: an array instead of an object', '2027-01-09 06:05:37.926733', NULL, NULL, NULL, NULL, NULL),
    ('dead-delivery', '1', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "account": "closed", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:33.486462', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:33.486462', '2027-01-09 06:05:34.663701', NULL, 'relay', '2027-01-09 06:05:34.517699', NULL),
    ('new', '17', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:05:47.381287', NULL, NULL, NULL, NULL, '2027-01-09 06:05:47.381287', NULL, NULL, NULL, NULL, '................................................'),
    ('parked', '4', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:37.400361', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:37.400361', '2027-01-09 06:05:37.480696', NULL, 'relay', '2027-01-09 06:05:37.464217', NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:39.823350', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:39.823350', '2027-01-09 06:05:39.916657', NULL, 'relay', '2027-01-09 06:05:39.899051', NULL),
    ('push-hangs', '12', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:40.465622', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:40.465622', '2027-01-09 06:05:40.578110', NULL, 'relay', '2027-01-09 06:05:40.556828', NULL),
    ('push-new', '15', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:41.626784', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:41.626784', '2027-01-09 06:05:41.742684', NULL, 'relay', '2027-01-09 06:05:41.713885', NULL),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:38.725421', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:38.725421', '2027-01-09 06:05:38.788218', NULL, 'relay', '2027-01-09 06:05:38.767356', NULL),
    ('push-sent', '6', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:38.124545', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:38.124545', '2027-01-09 06:05:38.248709', NULL, 'relay', '2027-01-09 06:05:38.222434', NULL),
    ('queued', '14', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:41.307103', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:41.307103', '2027-01-09 06:05:41.442414', NULL, 'relay', '2027-01-09 06:05:41.399727', NULL),
    ('sent', '2', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:05:35.743477', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:05:35.743477', '2027-01-09 06:05:35.880668', NULL, 'relay', '2027-01-09 06:05:35.823005', NULL);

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
    ('shop-fails', 'shop-fails', 'Shipped', '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'pending', NULL, '1', 'unknown: the provider answered 500 (waits for a successful call to carrier)'),
    ('shop-hangs', 'shop-hangs', 'Shipped', '{"name": "shop-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'pending', NULL, '0', NULL),
    ('shop-rejected', 'shop-rejected', 'Shipped', '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'failed', NULL, '1', 'the provider answered 402'),
    ('shop-sent', 'shop-sent', 'Paid', '{"name": "shop-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', '2020-03-01 08:00:00.500000', 'sent', '2027-01-09 06:05:43.016589', '0', NULL),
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
    ('shop-fails', '2', NULL, 'shop-fails', NULL, 'Shipped', NULL, '{"name": "shop-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:05:44.131103', NULL, NULL, 'retry', 'unknown: the provider answered 500 (waits for a successful call to carrier)', '2020-03-01 08:00:00.514752', NULL, '0', NULL, NULL, '................................................'),
    ('shop-rejected', '1', NULL, 'shop-rejected', NULL, 'Shipped', NULL, '{"name": "shop-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.513971', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.513971', NULL, NULL, NULL, NULL, '................................................');
