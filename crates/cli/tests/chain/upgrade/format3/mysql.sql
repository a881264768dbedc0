-- Written by `cargo xtask dump` with release ad2d82fd. Do not edit.
-- Unix time: 1798595461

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
) ENGINE=InnoDB AUTO_INCREMENT=6 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'dead', '057f963beaa259e50c9a7d2e97f10d4a', 'relay', '2026-12-30 01:50:52.906355', '2026-12-30 01:50:52.922360', 'dead', 'headers: an array instead of an object'),
    ('2', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'fced1f93876fa7053bf15b77cee7f472', 'relay', '2026-12-30 01:50:54.140505', '2026-12-30 01:50:54.159444', 'dead', 'the provider answered 402'),
    ('3', '6aa37987-c23c-8458-8b66-720cdceb2ff0', 'dc9f7e66cd9bbb4ac4c7eeb6c4927b8a', 'relay', '2026-12-30 01:50:54.958122', '2026-12-30 01:50:55.020233', 'released', 'unknown: the provider answered 500'),
    ('4', 'log-rejected', '6ab904d6941294ca008b340ba32314ef', 'relay', '2026-12-30 01:50:57.270289', '2026-12-30 01:50:57.294533', 'dead', 'the provider answered 402'),
    ('5', 'log-fails', 'babcd9cd238e8b5864a746fac2326eec', 'relay', '2026-12-30 01:50:57.637014', '2026-12-30 01:50:57.646341', 'released', 'unknown: the provider answered 500');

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
    ('1', '2026-12-30 01:50:49.620607', 'operator', 'adopt_publish', 'log_event', NULL),
    ('2', '2026-12-30 01:50:59.570292', 'operator', 'pause', 'consumer points', NULL);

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
    ('1', 'points', 'sent', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'conflict', 'sent', 'amount=99', 'amount=10', 'conflict', 'Paid', 'points', '{"cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:time":"2026-12-30T01:50:51.586126Z"}', '{"name": "sent", "amount": 99, "account": "open"}', '49', '{"name": "sent", "amount": 10, "account": "open"}', '49', '1', '2026-12-30 01:50:51.959526', '2026-12-30 01:50:51.959526', NULL, NULL);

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
    ('1', 'points', 'aebf503fbc83d8c9cbdc692bbcdd07baca823e5e8ffc9b5911c2253f83e2d1ab', 'dead-delivery', 'dead-delivery', 'Paid', 'points', 'statement 1 of points changed 0 rows, expected exactly 1', '2', '{"cloudEvents:id":"dead-delivery","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"dead-delivery","cloudEvents:time":"2026-12-30T01:50:49.811658Z","cloudEvents:type":"Paid","consign-aggregate-id":"dead-delivery","tenant":"7"}', '{"name": "dead-delivery", "amount": 10, "account": "closed"}', '60', '1', '2026-12-30 01:50:51.218551', '2026-12-30 01:50:51.218551', NULL, NULL);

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
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', 'outbox_event', 'billing', NULL, '5c34196487dbfc78c5b28d2b7679176f', '2026-12-30 01:50:54.974334', '2026-12-30 01:50:55.009266', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '1d99ce77fa78f3a5b8d070a124e50b99b6582180a0ad6e5a303fac82c01b7d23'),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', 'outbox_event', 'billing', NULL, '66314825acf60dc8655acc2fbe144dc3', '2026-12-30 01:50:55.556501', '2026-12-30 02:00:55.555914', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a88594b7c99801d965133afe6a0611ac1787acedea72d33da94d7447f264492d'),
    ('call-hangs', 'outbox_event', 'carrier', NULL, 'abcdb00aebd230a4f334d64e17d58fcb', '2026-12-30 01:50:56.764286', '2026-12-30 02:00:56.763474', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '402249bcdd9d1fef8a9f0bf48b331c7a3b535faa421206e3ee3190cecc136eb2'),
    ('log-5-hangs', 'log_retry', 'carrier', NULL, '8d276ad40b849bc3d8267fddf8782388', '2026-12-30 01:50:58.562773', '2026-12-30 02:00:58.561946', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'a48fc1b2ff80a959005b04345f764dff20ee314e00344721d1f03cbc3b6d7f88'),
    ('log-6-hangs', 'log_retry', 'carrier', NULL, 'abd36222c67acd316db8b887a9bc1e0d', '2026-12-30 01:50:58.538868', '2026-12-30 02:00:58.538579', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9a00d4d00a794e29783291a7cd99892ce81428440dd33eaa8c8c552a661676f0'),
    ('log-7-hangs', 'log_retry', 'carrier', NULL, '85456353cef50374a7afd6e55e1c42c8', '2026-12-30 01:50:58.562773', '2026-12-30 02:00:58.560808', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '0772ef6ab382972e50b86a151f9c630802eee3ce0d4338f950c04919f58a41a2'),
    ('log-8-hangs', 'log_retry', 'carrier', NULL, '86744b85dbfdc5dd1c502f347c838d0a', '2026-12-30 01:50:58.563751', '2026-12-30 02:00:58.560133', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '93075d8c68fccdea7308847067cbfa10bec8d354a785a11f22f4c6861ab6ebee'),
    ('log-fails', 'log_retry', 'carrier', NULL, '7ac20e05a9fd3da50b057b2c4e5442bb', '2026-12-30 01:50:57.586279', '2026-12-30 01:50:57.620856', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'b7402ee4a3fd8e032278ae71861d90b0c327e7a4bdb255e1bff879b1e35dabbe');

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
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', 'outbox_event', 'billing', '35cc30a3-7c0b-8220-aedc-a3282483a33e', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2026-12-30 01:50:54.170856', '095be1b6894fc6cf6df3aa020553220866f1337fa697fe57dff24081b8bd15ba'),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'outbox_event', 'billing', 'b47bb659-e17f-882a-b4f2-5b7bfa6ae929', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2026-12-30 01:50:53.653453', '2026-12-30 01:50:53.714870', '4237cd879655e78825190bcd40db8e8a2dfdbc5f548956db7db84344ab7eb840'),
    ('log-rejected', 'log_retry', 'carrier', '249bb0ef-24ee-8d00-95e3-2cb61ff18587', 'rejected', 'answer', '402', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2026-12-30 01:50:57.312614', '6a9a9b5cc343e1db366911952f77aafa67268b7e438eed9c95ea480a027c753e');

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
    ('10000000', '3050000000', '1798595450000000', '0', '0', '0', '0', '5', '5', '1367', '5', '1', NULL, NULL),
    ('300000000', '6600000000', '1798595400000000', '0', '0', '0', '0', '5', '5', '1367', '5', '1', NULL, NULL),
    ('3600000000', '522000000000', '1798592400000000', '0', '0', '0', '0', '5', '5', '1367', '5', '1', NULL, NULL);

CREATE TABLE `consign_intake` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `existing_rows` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `open_terms` bigint NOT NULL,
  `rows_met` bigint NOT NULL,
  PRIMARY KEY (`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_intake (`outbox`, `existing_rows`, `open_terms`, `rows_met`) VALUES
    ('log_event', 'publish', '1', '1');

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
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `aggregate`, `version`, `due_at`, `lease_token`, `locked_until`, `parked_at`) VALUES
    ('2', 'points', '0da6a1e6cbd6a31398e362103ee963e33f81caef4074d94e098ef098b85aa622', 'parked', 'parked', 'Paid', 'points', '{"tenant":"7","consign-aggregate-id":"parked","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"Paid","cloudEvents:source":"consign/bus","cloudEvents:subject":"parked","cloudEvents:time":"2026-12-30T01:50:52.060940Z"}', '{"name": "parked", "amount": 10, "account": "late"}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '3', NULL, NULL, '2026-12-30 01:50:57.774669', NULL, NULL, '2026-12-30 01:50:52.419862');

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
    ('log_retry', '0', '0', 'relay-49f614bf', '22e0197e06df43048dd8e5ad1a625aae', '2026-12-30 02:50:58.211310');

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
    ('log_event', 'log-undeletable', 'log-undeletable', 'the row cannot be deleted: the store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`log_reference`, CONSTRAINT `log_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `log_event` (`id`)) (1451)', '1', '2026-12-30 01:51:00.080128'),
    ('log_event', 'log-unreadable', 'log-unreadable', 'headers: an array instead of an object', '1', '2026-12-30 01:50:59.802750');

CREATE TABLE `consign_pause` (
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `note` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_pause (`subject`, `paused_at`, `actor`, `note`) VALUES
    ('consumer points', '2026-12-30 01:50:59.564658', 'operator', NULL);

CREATE TABLE `consign_process` (
  `subject` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `holder` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) NOT NULL,
  `facts` mediumtext COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`subject`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
    ('billing', 'push-fails', 'push-fails', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-30 01:50:54.929314', NULL),
    ('billing', 'push-hangs', 'push-hangs', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-30 01:50:55.534005', NULL),
    ('billing', 'push-new', 'push-new', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-30 01:50:59.787646', NULL),
    ('billing', 'push-rejected', 'push-rejected', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-30 01:50:54.099445', NULL),
    ('billing', 'push-sent', 'push-sent', 'a8b88b82fe90a16048eb8851fe382405395cd395dafaa7ca9be90ec00f82a72b', NULL, '1', '2026-12-30 01:50:53.493403', NULL),
    ('points', 'sent', 'sent', NULL, NULL, '1', '2026-12-30 01:50:51.090276', '10');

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
    ('log-fails', '2', 'order', 'log-fails', NULL, 'Shipped', NULL, '{"name": "log-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2026-12-30 02:50:57.751015', NULL, NULL, 'released', 'unknown: the provider answered 500', '2020-03-01 08:00:00.507109', NULL, '0', NULL, NULL, '................................................'),
    ('log-rejected', '1', 'order', 'log-rejected', NULL, 'Shipped', NULL, '{"name": "log-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2020-03-01 08:00:00.515306', NULL, NULL, 'dead', 'the provider answered 402', '2020-03-01 08:00:00.515306', NULL, NULL, NULL, NULL, '................................................');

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
    ('267ecbb1-0a28-8e8f-aed3-9e53a4372502', '18', 'billing', 'push-new', NULL, 'Billed', 'push-new', '{"name": "push-new", "amount": 10, "account": "open"}', '{"consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2026-12-30 01:50:59.794642', NULL, NULL, NULL, NULL, '2026-12-30 01:50:59.794642', NULL, NULL, NULL, NULL, '................................................'),
    ('35cc30a3-7c0b-8220-aedc-a3282483a33e', '9', 'billing', 'push-rejected', NULL, 'Billed', 'push-rejected', '{"name": "push-rejected", "amount": 10, "account": "open"}', '{"consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'DEAD', '1', '2026-12-30 01:50:54.103693', NULL, NULL, 'dead', 'the provider answered 402', '2026-12-30 01:50:54.103693', NULL, NULL, NULL, NULL, NULL),
    ('6aa37987-c23c-8458-8b66-720cdceb2ff0', '11', 'billing', 'push-fails', NULL, 'Billed', 'push-fails', '{"name": "push-fails", "amount": 10, "account": "open"}', '{"consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'NEW', '0', '2026-12-30 02:50:55.126251', NULL, NULL, 'released', 'unknown: the provider answered 500', '2026-12-30 01:50:54.935531', NULL, '0', NULL, NULL, NULL),
    ('7fae68d3-ab4e-8684-a8ef-183c77ad87e2', '13', 'billing', 'push-hangs', NULL, 'Billed', 'push-hangs', '{"name": "push-hangs", "amount": 10, "account": "open"}', '{"consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENDING', '1', '2026-12-30 01:50:55.536321', 'cd33c4c19d9748054c3531c55a14a16f', '2026-12-30 02:50:55.552583', NULL, NULL, '2026-12-30 01:50:55.536321', NULL, NULL, NULL, NULL, NULL),
    ('b47bb659-e17f-882a-b4f2-5b7bfa6ae929', '7', 'billing', 'push-sent', NULL, 'Billed', 'push-sent', '{"name": "push-sent", "amount": 10, "account": "open"}', '{"consign-pushed-by": "billing"}', 'billing', 'consign-push.billing', 'SENT', '1', '2026-12-30 01:50:53.525155', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:53.525155', '2026-12-30 01:50:53.686393', NULL, 'relay', '2026-12-30 01:50:53.572767', NULL),
    ('call-hangs', '16', NULL, 'call-hangs', NULL, 'Shipped', NULL, '{"name": "call-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2026-12-30 01:50:56.662889', '79cde6970e20901f4c23c2e2cdc3ab23', '2026-12-30 02:50:56.750935', NULL, NULL, '2026-12-30 01:50:56.662889', NULL, NULL, NULL, NULL, NULL),
    ('conflict', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "sent", "amount": 99, "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2026-12-30 01:50:51.586126', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:51.586126', '2026-12-30 01:50:51.687695', NULL, 'relay', '2026-12-30 01:50:51.640585', NULL),
    ('dead', '5', NULL, 'dead', NULL, 'Paid', NULL, '{"name": "dead", "amount": 10, "account": "open"}', '[1]', NULL, NULL, 'DEAD', '1', '2026-12-30 01:50:52.850725', NULL, NULL, 'dead', 'headers: an array instead of an object', '2026-12-30 01:50:52.850725', NULL, NULL, NULL, NULL, NULL),
    ('dead-delivery', '1', NULL, 'dead-delivery', NULL, 'Paid', NULL, '{"name": "dead-delivery", "amount": 10, "account": "closed"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:49.811658', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:49.811658', '2026-12-30 01:50:50.514260', NULL, 'relay', '2026-12-30 01:50:50.462123', NULL),
    ('new', '17', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2026-12-30 01:50:59.263307', NULL, NULL, NULL, NULL, '2026-12-30 01:50:59.263307', NULL, NULL, NULL, NULL, '................................................'),
    ('parked', '4', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "amount": 10, "account": "late"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:52.060940', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:52.060940', '2026-12-30 01:50:52.182334', NULL, 'relay', '2026-12-30 01:50:52.166192', NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:54.560008', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:54.560008', '2026-12-30 01:50:54.674330', NULL, 'relay', '2026-12-30 01:50:54.659486', NULL),
    ('push-hangs', '12', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:55.186535', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:55.186535', '2026-12-30 01:50:55.275706', NULL, 'relay', '2026-12-30 01:50:55.267881', NULL),
    ('push-new', '15', NULL, 'push-new', NULL, 'Billed', NULL, '{"name": "push-new", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:56.255683', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:56.255683', '2026-12-30 01:50:56.375601', NULL, 'relay', '2026-12-30 01:50:56.358319', NULL),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:53.958904', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:53.958904', '2026-12-30 01:50:54.037392', NULL, 'relay', '2026-12-30 01:50:54.013231', NULL),
    ('push-sent', '6', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:53.242335', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:53.242335', '2026-12-30 01:50:53.360933', NULL, 'relay', '2026-12-30 01:50:53.314125', NULL),
    ('queued', '14', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:56.037314', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:56.037314', '2026-12-30 01:50:56.152772', NULL, 'relay', '2026-12-30 01:50:56.137469', NULL),
    ('sent', '2', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "amount": 10, "account": "open"}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2026-12-30 01:50:50.904827', NULL, NULL, 'confirmed', NULL, '2026-12-30 01:50:50.904827', '2026-12-30 01:50:51.027469', NULL, 'relay', '2026-12-30 01:50:51.020284', NULL);
