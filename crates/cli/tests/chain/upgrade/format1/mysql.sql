-- What version 7f92bc3 wrote on MySQL: events in every state, two of them in the hands of relays that were killed, markers, a parked
-- delivery, a conflict and a dead delivery. The lease of `leased` still runs, so its end is told from the moment of loading.

CREATE TABLE `points_account` (
  `user_id` bigint NOT NULL,
  `points` bigint NOT NULL,
  PRIMARY KEY (`user_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO points_account (user_id, points) VALUES
    (7, 10),
    (8, 0),
    (9, 0);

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
  PRIMARY KEY (`event_id`),
  UNIQUE KEY `idx_sequence` (`sequence`),
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    ('sent', 1, '1', 'OrderPaid', '{"amount": 10, "userId": 7, "orderId": 1}', 'SENT', 1, '2025-01-02 01:30:14.919029', 'confirmed', '2025-01-02 01:30:14.919029', '2025-01-02 01:30:15.386512');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, headers, status, attempts, available_at, last_outcome, last_error, created_at) VALUES
    ('dead', 2, '2', 'OrderPaid', '{"amount": 10, "userId": 7, "orderId": 2}', '[1]', 'DEAD', 1, '2025-01-02 01:30:15.402703', 'dead', 'headers: an array instead of an object', '2025-01-02 01:30:15.402703');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    ('conflict', 3, '1', 'OrderPaid', '{"amount": 99, "userId": 7, "orderId": 1}', 'SENT', 1, '2025-01-02 01:30:18.924890', 'confirmed', '2025-01-02 01:30:18.924890', '2025-01-02 01:30:19.040538'),
    ('parked', 4, '4', 'OrderPaid', '{"amount": 10, "userId": 10, "orderId": 4}', 'SENT', 1, '2025-01-02 01:30:19.462543', 'confirmed', '2025-01-02 01:30:19.462543', '2025-01-02 01:30:19.815579');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, last_error, created_at) VALUES
    ('returned', 5, '5', 'OrderShipped', '{"amount": 10, "userId": 7, "orderId": 5}', 'NEW', 6, '2025-01-02 01:31:07.700360', 'retry', 'unroutable: 312 no queue is bound to topic "OrderShipped" (route key "OrderShipped")', '2025-01-02 01:30:19.975153');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, last_outcome, created_at, sent_at) VALUES
    ('unreadable', 6, '3', 'OrderPaid', '{"orderId": 3}', 'SENT', 1, '2025-01-02 01:30:24.575792', 'confirmed', '2025-01-02 01:30:24.575792', '2025-01-02 01:30:24.992678'),
    ('queued', 7, '9', 'OrderPaid', '{"amount": 10, "userId": 9, "orderId": 9}', 'SENT', 1, '2025-01-02 01:30:30.045890', 'confirmed', '2025-01-02 01:30:30.045890', '2025-01-02 01:30:30.612630');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, lease_token, locked_until, created_at) VALUES
    ('abandoned', 8, '6', 'OrderPaid', '{"amount": 10, "userId": 8, "orderId": 6}', 'SENDING', 1, '2025-01-02 01:30:35.616124', 'b65017dc502baaffaebc6d0ab9f17d20', '2025-01-02 01:31:05.981006', '2025-01-02 01:30:35.616124'),
    ('leased', 9, '6', 'OrderPaid', '{"amount": 10, "userId": 8, "orderId": 7}', 'SENDING', 1, '2025-01-02 01:30:48.909373', '481b4bff3ed08a2f8fb1ce97ad2d853d', NOW(6) + INTERVAL 1 HOUR, '2025-01-02 01:30:48.909373');
INSERT INTO outbox_event (event_id, sequence, aggregate_id, event_type, payload, status, attempts, available_at, created_at) VALUES
    ('waiting', 10, '8', 'OrderPaid', '{"amount": 10, "userId": 9, "orderId": 8}', 'NEW', 0, '2025-01-02 01:30:58.923336', '2025-01-02 01:30:58.923336');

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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (consumer_name, business_key, event_id, comparison_version, applied_at, user_id, amount) VALUES
    ('points-award', 'order:1:paid', 'sent', 1, '2025-01-02 01:30:15.455501', 7, 10);

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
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
INSERT INTO consign_conflict (id, consumer_name, business_key, content_digest, event_id, existing_event_id, comparison, existing, message_id, message_type, source, headers, payload, payload_bytes, existing_payload, existing_payload_bytes, count, first_seen_at, last_seen_at) VALUES
    (1, 'points-award', 'order:1:paid', 'fcbaa7aaef8c93db3b13dd600dbf4fb36b755b1c688227cddb43c2a5c0307483', 'conflict', 'sent', 'user_id=7, amount=99', 'user_id=7, amount=10', 'conflict', 'OrderPaid', 'points', '{"consign-aggregate-id":"1","cloudEvents:specversion":"1.0","cloudEvents:id":"conflict","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"1","cloudEvents:time":"2025-01-02T01:30:18.924890Z"}', '{"amount": 99, "userId": 7, "orderId": 1}', 41, '{"amount": 10, "userId": 7, "orderId": 1}', 41, 1, '2025-01-02 01:30:19.133715', '2025-01-02 01:30:19.133715');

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
INSERT INTO consign_dead_delivery (id, consumer_name, content_digest, message_id, message_type, source, reason, attempts, headers, payload, payload_bytes, count, first_seen_at, last_seen_at) VALUES
    (1, 'points-award', '9bdc3c377eb8ed5978dc66d0a805bdef1ef0f67e08e8b7bf95b14d711f74b9a6', 'unreadable', 'OrderPaid', 'points', 'amount is missing: payload field /amount is absent or null', 1, '{"consign-aggregate-id":"3","cloudEvents:specversion":"1.0","cloudEvents:id":"unreadable","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"3","cloudEvents:time":"2025-01-02T01:30:24.575792Z"}', '{"orderId": 3}', 14, 1, '2025-01-02 01:30:25.015388', '2025-01-02 01:30:25.015388');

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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (id, consumer_name, content_digest, business_key, message_id, message_type, source, headers, payload, reason, detail, attempts, due_at, parked_at) VALUES
    (1, 'points-award', '6d9911721ccd060d767810156d45022da22abd2932244e61a419529170784371', 'order:4:paid', 'parked', 'OrderPaid', 'points', '{"consign-aggregate-id":"4","cloudEvents:specversion":"1.0","cloudEvents:id":"parked","cloudEvents:type":"OrderPaid","cloudEvents:source":"consign/main","cloudEvents:subject":"4","cloudEvents:time":"2025-01-02T01:30:19.462543Z"}', '{"amount": 10, "userId": 10, "orderId": 4}', 'RETRY', 'statement 1 of points-award changed 0 rows, expected exactly 1', 1, '2025-01-02 01:31:12.264067', '2025-01-02 01:30:19.897420');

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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (attempt_id, event_id, lease_token, relay, started_at, recorded_at, outcome) VALUES
    (1, 'sent', 'e79f7fc9b23009d60f8c484d796a5a73', 'relay', '2025-01-02 01:30:15.277779', '2025-01-02 01:30:15.354016', 'confirmed');
INSERT INTO consign_attempt (attempt_id, event_id, lease_token, relay, started_at, recorded_at, outcome, detail) VALUES
    (2, 'dead', '3c2f9d58de435f8453eea765512f4462', 'relay', '2025-01-02 01:30:15.485752', '2025-01-02 01:30:15.517687', 'dead', 'headers: an array instead of an object');
INSERT INTO consign_attempt (attempt_id, event_id, lease_token, relay, started_at, recorded_at, outcome) VALUES
    (3, 'conflict', '16b236a48a262459ecbb929528176b01', 'relay', '2025-01-02 01:30:18.979160', '2025-01-02 01:30:19.022156', 'confirmed');

CREATE TABLE `consign_audit` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `at` datetime(6) NOT NULL,
  `actor` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `action` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  `subject` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `detail` varchar(1024) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_partition` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `partition_number` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `token` char(32) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `lease_until` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`partition_number`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_relay` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `seen_until` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`relay`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
