-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799475073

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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
    ('1', '2027-01-09 06:11:10.693488', 'operator', 'conflict_reprocess', 'conflict 1: points replaced', NULL),
    ('2', '2027-01-09 06:11:12.702764', 'operator', 'conflict_reprocess', 'conflict 2: points disputed', NULL);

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
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_conflict (`id`, `consumer_name`, `business_key`, `content_digest`, `event_id`, `existing_event_id`, `comparison`, `existing`, `message_id`, `message_type`, `source`, `headers`, `payload`, `payload_bytes`, `existing_payload`, `existing_payload_bytes`, `count`, `first_seen_at`, `last_seen_at`, `resolved_at`, `resolution`) VALUES
    ('2', 'points', 'disputed', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'disputing', 'disputed', 'amount=99', 'amount=10', 'disputing', 'Paid', 'points', '{"cloudEvents:id":"disputing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:10.192642Z","cloudEvents:type":"Paid"}', '{"name": "disputed", "account": "open", "amount": 99}', '53', '{"name": "disputed", "account": "open", "amount": 10}', '53', '1', '2027-01-09 06:11:10.553654', '2027-01-09 06:11:10.553654', NULL, 'reprocessing'),
    ('1', 'points', 'replaced', '264c0e0d03dec862da5298c837428b4e1e5f6940f23234a51f7f371f062c06d6', 'replacing', 'replaced', 'amount=99', 'amount=10', 'replacing', 'Paid', 'points', '{"cloudEvents:id":"replacing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:09.774959Z","cloudEvents:type":"Paid"}', '{"name": "replaced", "account": "open", "amount": 99}', '53', '{"name": "replaced", "account": "open", "amount": 10}', '53', '1', '2027-01-09 06:11:10.010101', '2027-01-09 06:11:10.010101', '2027-01-09 06:11:11.320628', 'reprocessed');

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
    ('10000000', '670000000', '1799475070000000', '0', '0', '0', '0', '3', '5', '4426', '3', '0', NULL, NULL),
    ('300000000', '22200000000', '1799475000000000', '0', '0', '0', '0', '3', '5', '4426', '3', '0', NULL, NULL),
    ('3600000000', '194400000000', '1799474400000000', '0', '0', '0', '0', '3', '5', '4426', '3', '0', NULL, NULL);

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
) ENGINE=InnoDB AUTO_INCREMENT=8 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `aggregate`, `version`, `due_at`, `lease_token`, `locked_until`, `parked_at`) VALUES
    ('2', 'points', 'cc0e3cd184ae98ddacd10d51509d5445db9395dbba6d07e7e8c011668d5c5043', 'a1-parked', 'a1-parked', 'Paid', 'points', '{"cloudEvents:id":"a1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:11.726306Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', '{"name": "a1-parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', 'order:a', NULL, '2027-01-09 06:11:55.350452', NULL, NULL, '2027-01-09 06:11:12.064818'),
    ('3', 'points', 'aa9552b3e8a85060dc62e73d59568c5e6df63e4590ac93fec1769e40c55e7b7e', 'b1-parked', 'b1-parked', 'Paid', 'points', '{"cloudEvents:id":"b1-parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"é","cloudEvents:time":"2027-01-09T06:11:11.730076Z","cloudEvents:type":"Paid","consign-aggregate-id":"é","consign-aggregate-type":"order","tenant":"7"}', '{"name": "b1-parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', 'sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c', NULL, '2027-01-09 06:12:08.059303', NULL, NULL, '2027-01-09 06:11:12.129648'),
    ('4', 'points', 'ab35ac46df4b222412ae0a096f56c811ca0e7486ee2fdb6b49ad5ff4206e4531', 'a2-behind', 'a2-behind', 'Paid', 'points', '{"cloudEvents:id":"a2-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:11.728785Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', '{"name": "a2-behind", "account": "open", "amount": 10}', 'BEHIND', 'waits until an earlier message of aggregate "order:a" is applied or becomes a dead letter, for about 15 minutes at most', '0', 'order:a', NULL, '2027-01-09 06:26:12.200304', NULL, NULL, '2027-01-09 06:11:12.200304'),
    ('5', 'points', '772bb29da34a184cd1be0897e56a116355d1c55460b6386a3b9e4afc4b125a2f', 'a3-behind', 'a3-behind', 'Paid', 'points', '{"cloudEvents:id":"a3-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"a","cloudEvents:time":"2027-01-09T06:11:11.729304Z","cloudEvents:type":"Paid","consign-aggregate-id":"a","consign-aggregate-type":"order","tenant":"7"}', '{"name": "a3-behind", "account": "open", "amount": 10}', 'BEHIND', 'waits until an earlier message of aggregate "order:a" is applied or becomes a dead letter, for about 15 minutes at most', '0', 'order:a', NULL, '2027-01-09 06:26:12.227942', NULL, NULL, '2027-01-09 06:11:12.227942'),
    ('6', 'points', 'f9f33c0450923d27e120e3b7786c9a2dc783f935fff9443c34344c06ffdb2b13', 'b2-behind', 'b2-behind', 'Paid', 'points', '{"cloudEvents:id":"b2-behind","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"é","cloudEvents:time":"2027-01-09T06:11:11.730315Z","cloudEvents:type":"Paid","consign-aggregate-id":"é","consign-aggregate-type":"order","tenant":"7"}', '{"name": "b2-behind", "account": "open", "amount": 10}', 'BEHIND', 'waits until an earlier message of aggregate "sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c" is applied or becomes a dead letter, for about 15 minutes at most', '0', 'sha256:d2702cdc17991d30370e2e299d9bd4c61d924479fd65dabc36f546630240d45c', NULL, '2027-01-09 06:26:12.266011', NULL, NULL, '2027-01-09 06:11:12.266011'),
    ('7', 'points', 'e2f474e8be27756381415061cca0d29484236bc868d7b699201b77fb5b3910bd', 'disputed', 'disputing', 'Paid', 'points', '{"cloudEvents:id":"disputing","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:time":"2027-01-09T06:11:10.192642Z","cloudEvents:type":"Paid","consign-reprocessed":"1"}', '{"name": "disputed", "account": "open", "amount": 99}', 'REQUEUED', 'conflict 2 is reprocessed', '0', NULL, NULL, '2027-01-09 06:11:12.691036', NULL, NULL, '2027-01-09 06:11:12.691036');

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
    ('outbox_event', '0', '0', 'relay-71a0a855', 'e6cfca69a9c247b0973d56c227bdaf76', '2027-01-09 06:11:22.643330');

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
    ('consumers', '3ea133c4-9915-4d2c-90e0-3830caa44ec7', '2057-01-01 06:11:08.414102', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}","has_push_to":false}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('destinations', '5de02997-bbe1-4989-b257-58a600023332', '2057-01-01 06:11:08.628296', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]}]}'),
    ('verification points', 'f9372300-5b47-4c6e-a2ca-c041cbd31939', '2027-04-09 06:11:09.121662', 'state {"verification":{"since":{"secs":1799475068,"nanos":553378000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799475068,"nanos":622506000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799475068,"nanos":553378000},"end":{"secs":1799475068,"nanos":622506000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":13617063596035884010,"checked_at":{"secs":1799475068,"nanos":622506000},"interval":{"secs":60,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":5440030525130085150,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":13617063596035884010}'),
    ('verifier points', '9ac16028-06fb-4916-8b42-1ddb053e15af', '2027-01-09 06:12:38.581907', '');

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
  `amount` bigint DEFAULT NULL,
  PRIMARY KEY (`consumer_name`,`business_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`, `amount`) VALUES
    ('points', 'disputed', 'disputed', NULL, NULL, '1', '2027-01-09 06:11:09.326674', '10'),
    ('points', 'replaced', 'replacing', NULL, NULL, '1', '2027-01-09 06:11:11.356350', '99');

CREATE TABLE `effect` (
  `place` int NOT NULL AUTO_INCREMENT,
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `amount` int NOT NULL,
  PRIMARY KEY (`place`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`place`, `name`, `amount`) VALUES
    ('1', 'disputed', '10'),
    ('2', 'replaced', '10'),
    ('3', 'replaced', '99');

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
  KEY `idx_pending` (`status`,`available_at`,`event_id`),
  KEY `idx_order` (`status`,`sequence`,`available_at`)
) ENGINE=InnoDB AUTO_INCREMENT=13 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('a1-parked', '5', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:11.726306', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:11.726306', '2027-01-09 06:11:11.821654', NULL, 'relay', NULL, NULL),
    ('a2-behind', '6', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a2-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:11.728785', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:11.728785', '2027-01-09 06:11:11.821654', NULL, 'relay', NULL, NULL),
    ('a3-behind', '7', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a3-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:11.729304', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:11.729304', '2027-01-09 06:11:11.821654', NULL, 'relay', NULL, NULL),
    ('a4-queued', '10', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a4-queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:12.763669', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:12.763669', '2027-01-09 06:11:12.813604', NULL, 'relay', NULL, NULL),
    ('a5-new', '12', 'order', 'a', NULL, 'Paid', NULL, '{"name": "a5-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:11:13.188392', NULL, NULL, NULL, NULL, '2027-01-09 06:11:13.188392', NULL, NULL, NULL, NULL, '................................................'),
    ('b1-parked', '8', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b1-parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:11.730076', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:11.730076', '2027-01-09 06:11:11.821654', NULL, 'relay', NULL, NULL),
    ('b2-behind', '9', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b2-behind", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:11.730315', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:11.730315', '2027-01-09 06:11:11.821654', NULL, 'relay', NULL, NULL),
    ('b3-queued', '11', 'order', 'é', NULL, 'Paid', NULL, '{"name": "b3-queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:12.765855', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:12.765855', '2027-01-09 06:11:12.813604', NULL, 'relay', NULL, NULL),
    ('disputed', '2', 'order', 'disputed', NULL, 'Paid', NULL, '{"name": "disputed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:07.969839', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:07.969839', '2027-01-09 06:11:09.174189', NULL, 'relay', NULL, NULL),
    ('disputing', '4', NULL, NULL, NULL, 'Paid', NULL, '{"name": "disputed", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', '1', '2027-01-09 06:11:10.192642', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:10.192642', '2027-01-09 06:11:10.312707', NULL, 'relay', NULL, NULL),
    ('replaced', '1', 'order', 'replaced', NULL, 'Paid', NULL, '{"name": "replaced", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:11:07.952628', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:07.952628', '2027-01-09 06:11:09.174189', NULL, 'relay', NULL, NULL),
    ('replacing', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "replaced", "account": "open", "amount": 99}', NULL, NULL, NULL, 'SENT', '1', '2027-01-09 06:11:09.774959', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:11:09.774959', '2027-01-09 06:11:09.919851', NULL, 'relay', NULL, NULL);
