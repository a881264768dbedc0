-- What version 973a144 wrote on MySQL: events in every state, two of them claimed by relays that were killed, a marker, a parked
-- delivery, a conflict and a dead delivery. A second outbox, `provider_call`, has HTTP calls that are done, in doubt and waiting.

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
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    (1, 'dead', '834e9c3ac00f9b635602cd6a6ebc726e', 'relay', '2026-12-26 13:55:06.332200', '2026-12-26 13:55:06.334444', 'dead', 'headers: an array instead of an object'),
    (2, 'returned', 'f1b2a3b48f4db911ae93d6997d3f5be3', 'relay', '2026-12-26 13:55:07.165700', '2026-12-26 13:55:07.168158', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")');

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
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_conflict (`id`, `consumer_name`, `business_key`, `content_digest`, `event_id`, `existing_event_id`, `comparison`, `existing`, `message_id`, `message_type`, `source`, `headers`, `payload`, `payload_bytes`, `existing_payload`, `existing_payload_bytes`, `count`, `first_seen_at`, `last_seen_at`) VALUES
    (1, 'points-award', 'order:1:paid', 'fcbaa7aaef8c93db3b13dd600dbf4fb36b755b1c688227cddb43c2a5c0307483', 'conflict', 'sent', 'user_id=7, amount=99', 'user_id=7, amount=10', 'conflict', 'OrderPaid', 'points', '{"consign-aggregate-id":"1","cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"1","cloudEvents:time":"2026-12-26T13:55:06.378678Z"}', '{"amount": 99, "userId": 7, "orderId": 1}', 41, '{"amount": 10, "userId": 7, "orderId": 1}', 41, 1, '2026-12-26 13:55:06.498115', '2026-12-26 13:55:06.498115');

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
INSERT INTO consign_dead_delivery (`id`, `consumer_name`, `content_digest`, `message_id`, `message_type`, `source`, `reason`, `attempts`, `headers`, `payload`, `payload_bytes`, `count`, `first_seen_at`, `last_seen_at`) VALUES
    (1, 'points-award', '9bdc3c377eb8ed5978dc66d0a805bdef1ef0f67e08e8b7bf95b14d711f74b9a6', 'unreadable', 'OrderPaid', 'points', 'amount is missing: payload field /amount is absent or null', 2, '{"cloudEvents:id":"unreadable","cloudEvents:source":"consign/main","cloudEvents:specversion":"1.0","cloudEvents:subject":"3","cloudEvents:time":"2026-12-26T13:55:05.609220Z","cloudEvents:type":"OrderPaid","consign-aggregate-id":"3"}', '{"orderId": 3}', 14, 1, '2026-12-26 13:55:06.229484', '2026-12-26 13:55:06.229484');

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
  PRIMARY KEY (`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_effect_doubt (`event_id`, `outbox`, `destination`, `token`, `doubtful_since`, `quiet_since`, `body_cut`) VALUES
    ('call-blind', 'provider_call', 'blind', '4f1ad65f301b38b9e36baefb71dcc5f6', '2026-12-26 13:55:07.693127', '2026-12-26 13:55:22.692304', 0),
    ('call-keyed', 'provider_call', 'keyed', '3db53bec4c8303e37d6cdf67805afbd5', '2026-12-26 13:55:08.167033', '2026-12-26 13:55:23.153020', 0);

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
  PRIMARY KEY (`event_id`),
  KEY `idx_outbox` (`outbox`,`doubled`,`answered_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_effect_result (`event_id`, `outbox`, `destination`, `effect_key`, `outcome`, `learnt_by`, `status`, `reference`, `request_id`, `body`, `body_cut`, `doubled`, `first_left_at`, `answered_at`) VALUES
    ('call-done', 'provider_call', 'blind', 'ecc3ab69-8f11-839a-8f22-bf9e8c1cec2d', 'confirmed', 'answer', 200, 'ch_1', 'req_1', '{"id":"ch_1","order":1,"status":"succeeded"}', 0, 0, '2026-12-26 13:55:06.730346', '2026-12-26 13:55:06.773081');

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
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `due_at`, `parked_at`) VALUES
    (2, 'points-award', '6d9911721ccd060d767810156d45022da22abd2932244e61a419529170784371', 'order:4:paid', 'parked', 'OrderPaid', 'points', '{"consign-aggregate-id":"4","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"4","cloudEvents:time":"2026-12-26T13:55:06.587519Z"}', '{"amount": 10, "userId": 10, "orderId": 4}', 'RETRY', 'statement 1 of points-award changed 0 rows, expected exactly 1', 1, '2026-12-26 13:55:07.555916', '2026-12-26 13:55:06.658183');

CREATE TABLE `consign_partition` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `partition_number` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `token` char(32) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`partition_number`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
  `user_id` bigint DEFAULT NULL,
  `amount` bigint DEFAULT NULL,
  PRIMARY KEY (`consumer_name`,`business_key`)
) /*!50100 TABLESPACE `innodb_system` */ ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `comparison_version`, `applied_at`, `user_id`, `amount`) VALUES
    ('points-award', 'order:1:paid', 'sent', 1, '2026-12-26 13:55:06.187158', 7, 10);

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
  `consign_sent_by` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_claimed_at` datetime(6) DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_room` varbinary(48) DEFAULT '................................................' /*!80023 INVISIBLE */,
  PRIMARY KEY (`event_id`),
  UNIQUE KEY `idx_sequence` (`sequence`),
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=11 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    ('abandoned', 8, '6', 'OrderPaid', '{"amount": 10, "userId": 8, "orderId": 6}', 'SENDING', 1, '2026-12-26 13:55:08.198228', 'bd815b23ce73c1596b78d273adc1d283', '2026-12-26 13:56:08.600015', '2026-12-26 13:55:08.198228');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`, `consign_sent_by`, `consign_claimed_at`) VALUES
    ('conflict', 4, '1', 'OrderPaid', '{"amount": 99, "userId": 7, "orderId": 1}', 'SENT', 1, '2026-12-26 13:55:06.378678', 'confirmed', '2026-12-26 13:55:06.378678', '2026-12-26 13:55:06.435167', 'relay', '2026-12-26 13:55:06.428565');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `headers`, `status`, `attempts`, `available_at`, `last_outcome`, `last_error`, `created_at`) VALUES
    ('dead', 3, '2', 'OrderPaid', '{"amount": 10, "userId": 7, "orderId": 2}', '[1]', 'DEAD', 1, '2026-12-26 13:55:06.275142', 'dead', 'headers: an array instead of an object', '2026-12-26 13:55:06.275142');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    ('leased', 9, '6', 'OrderPaid', '{"amount": 10, "userId": 8, "orderId": 7}', 'SENDING', 1, '2026-12-26 13:55:08.654654', '42bd2fd66a76b1a8dd12d9228382ceec', '2026-12-26 13:56:09.087464', '2026-12-26 13:55:08.654654');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`, `consign_sent_by`, `consign_claimed_at`) VALUES
    ('parked', 5, '4', 'OrderPaid', '{"amount": 10, "userId": 10, "orderId": 4}', 'SENT', 1, '2026-12-26 13:55:06.587519', 'confirmed', '2026-12-26 13:55:06.587519', '2026-12-26 13:55:06.607351', 'relay', '2026-12-26 13:55:06.603125'),
    ('queued', 6, '9', 'OrderPaid', '{"amount": 10, "userId": 9, "orderId": 9}', 'SENT', 1, '2026-12-26 13:55:06.824520', 'confirmed', '2026-12-26 13:55:06.824520', '2026-12-26 13:55:07.107525', 'relay', '2026-12-26 13:55:07.100441');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `last_error`, `created_at`) VALUES
    ('returned', 7, '5', 'OrderShipped', '{"amount": 10, "userId": 7, "orderId": 5}', 'NEW', 1, '2026-12-26 13:55:07.563206', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")', '2026-12-26 13:55:07.132323');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`, `consign_sent_by`, `consign_claimed_at`) VALUES
    ('sent', 2, '1', 'OrderPaid', '{"amount": 10, "userId": 7, "orderId": 1}', 'SENT', 1, '2026-12-26 13:55:06.138170', 'confirmed', '2026-12-26 13:55:06.138170', '2026-12-26 13:55:06.157181', 'relay', '2026-12-26 13:55:06.144950'),
    ('unreadable', 1, '3', 'OrderPaid', '{"orderId": 3}', 'SENT', 1, '2026-12-26 13:55:05.609220', 'confirmed', '2026-12-26 13:55:05.609220', '2026-12-26 13:55:06.051540', 'relay', '2026-12-26 13:55:06.039983');
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `created_at`, `consign_room`) VALUES
    ('waiting', 10, '8', 'OrderPaid', '{"amount": 10, "userId": 9, "orderId": 8}', 'NEW', 0, '2026-12-26 13:55:09.117541', '2026-12-26 13:55:09.117541', '................................................');

CREATE TABLE `points_account` (
  `user_id` bigint NOT NULL,
  `points` bigint NOT NULL,
  PRIMARY KEY (`user_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
INSERT INTO points_account (`user_id`, `points`) VALUES
    (7, 10),
    (8, 0),
    (9, 0);

CREATE TABLE `provider_call` (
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
  `consign_sent_by` varchar(128) COLLATE utf8mb4_0900_bin DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_claimed_at` datetime(6) DEFAULT NULL /*!80023 INVISIBLE */,
  `consign_room` varbinary(48) DEFAULT '................................................' /*!80023 INVISIBLE */,
  PRIMARY KEY (`event_id`),
  UNIQUE KEY `idx_sequence` (`sequence`),
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO provider_call (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    ('call-blind', 2, '2', 'blind', '{"order": 2}', 'SENDING', 1, '2026-12-26 13:55:07.254503', '5a4ffc3542efc77a02d8b4411c20e50d', '2026-12-26 13:56:07.686427', '2026-12-26 13:55:07.254503');
INSERT INTO provider_call (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `last_outcome`, `created_at`, `sent_at`, `consign_sent_by`, `consign_claimed_at`) VALUES
    ('call-done', 1, '1', 'blind', '{"order": 1}', 'SENT', 1, '2026-12-26 13:55:06.698120', 'confirmed', '2026-12-26 13:55:06.698120', '2026-12-26 13:55:06.737175', 'relay', '2026-12-26 13:55:06.711908');
INSERT INTO provider_call (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `created_at`) VALUES
    ('call-keyed', 3, '3', 'keyed', '{"order": 3}', 'SENDING', 1, '2026-12-26 13:55:07.743416', '422116a39333d7ae8139b58c2d60f763', '2026-12-26 13:56:08.149593', '2026-12-26 13:55:07.743416');
INSERT INTO provider_call (`event_id`, `sequence`, `aggregate_id`, `event_type`, `payload`, `status`, `attempts`, `available_at`, `created_at`, `consign_room`) VALUES
    ('call-waiting', 4, '4', 'blind', '{"order": 4}', 'NEW', 0, '2026-12-26 13:55:09.118224', '2026-12-26 13:55:09.118224', '................................................');

-- Dates that must not age with this file: the lease of `leased` still runs, the others have ended, and the provider knows its keys.
UPDATE outbox_event SET locked_until = NOW(6) + INTERVAL 1 HOUR WHERE event_id = 'leased';
UPDATE outbox_event SET locked_until = NOW(6) - INTERVAL 1 MINUTE WHERE event_id = 'abandoned';
UPDATE provider_call SET locked_until = NOW(6) - INTERVAL 1 MINUTE WHERE status = 'SENDING';
UPDATE consign_effect_doubt SET doubtful_since = UTC_TIMESTAMP(6) - INTERVAL 1 MINUTE, quiet_since = UTC_TIMESTAMP(6) - INTERVAL 1 MINUTE;
