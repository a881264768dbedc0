-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130322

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
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_audit (`id`, `at`, `actor`, `action`, `subject`, `detail`) VALUES
    ('1', '2027-01-05 06:25:11.044114', 'operator', 'adopt_publish', 'log_event', NULL);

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
INSERT INTO consign_discrepancy (`check_name`, `line`, `kind`, `business_key`, `event_id`, `place`, `detail`, `first_seen_at`) VALUES
    ('points', '0', 'not_verified', '', NULL, NULL, 'the published rows of log_event are deleted: keep them, and mark them as sent', '2027-01-05 06:25:11.531436'),
    ('points', '1', 'missing', 'unmarked', 'unmarked', 'nowhere', 'the message is in neither the consumer\'s database nor its queue', '2027-01-05 06:25:11.531436');

CREATE TABLE `consign_foreign_delete` (
  `table_name` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `deleted_rows` bigint NOT NULL,
  `last_seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`table_name`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_foreign_delete (`table_name`, `deleted_rows`, `last_seen_at`) VALUES
    ('log_event', '27', '2027-01-05 06:25:20.743525');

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
    ('10000000', '1510000000', '1799130310000000', '2', '0', '193', '2', '2', '0', '243', '2', '0', NULL, NULL),
    ('10000000', '1520000000', '1799130320000000', '0', '0', '0', '0', '1', '0', '90', '1', '0', NULL, NULL),
    ('300000000', '23100000000', '1799130300000000', '2', '0', '193', '2', '3', '0', '333', '3', '0', NULL, NULL),
    ('3600000000', '453600000000', '1799128800000000', '2', '0', '193', '2', '3', '0', '333', '3', '0', NULL, NULL);

CREATE TABLE `consign_idempotency` (
  `caller` varbinary(64) NOT NULL,
  `token` varbinary(255) NOT NULL,
  `fingerprint` binary(32) NOT NULL,
  `fingerprint_version` smallint NOT NULL DEFAULT '1',
  `status` smallint DEFAULT NULL,
  `headers` varbinary(2048) DEFAULT NULL,
  `body` mediumblob,
  `spent` tinyint(1) NOT NULL DEFAULT '0',
  `created_at` datetime(6) NOT NULL DEFAULT (utc_timestamp(6)),
  PRIMARY KEY (`caller`,`token`),
  KEY `idx_age` (`spent`,`created_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_idempotency (`caller`, `token`, `fingerprint`, `fingerprint_version`, `status`, `headers`, `body`, `spent`, `created_at`) VALUES
    ('ada', 'answered', 0xB4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F, '1', '201', 'etag: 1\n', '{"order":7}', '0', '2027-01-05 06:25:11.063624'),
    ('ada', 'expired', 0xB4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F, '1', NULL, NULL, NULL, '1', '2026-12-26 06:25:11.090794'),
    (0xFF635361C48BB9EAB14198E76EA8AB7F1A41685D6AD62AA9146D301D4F17EB0AE0, 'answered', 0xB4E5C255F43D1FA11BFF811C7363DAA40650C3F8C69EE531AB415D7F8C5D2D1F, '1', '201', 'etag: 1\n', '{"order":7}', '0', '2027-01-05 06:25:11.067649');

CREATE TABLE `consign_intake` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `existing_rows` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `open_terms` bigint NOT NULL,
  `rows_met` bigint NOT NULL,
  PRIMARY KEY (`outbox`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_intake (`outbox`, `existing_rows`, `open_terms`, `rows_met`) VALUES
    ('log_event', 'publish', '1', '0');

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
    ('log_retry', '0', '0', 'relay-cd30d336', '1b304a5759244c8cbd4b19919b24f3c6', '2027-01-05 06:25:29.744849');

CREATE TABLE `consign_passed_by` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `row_key` varbinary(1020) NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `reason` varchar(1024) COLLATE utf8mb4_0900_bin NOT NULL,
  `tries` bigint NOT NULL,
  `retry_at` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`row_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
    ('consumers', '45682c7d-e028-46a7-9608-28cf398a70d5', '2056-12-28 06:25:11.236103', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{/name}"}],"changes":[],"replaced_names":[],"predecessors":{}}'),
    ('destinations', '0e7db60e-09a2-431c-908b-85fdd6dc4af8', '2056-12-28 06:25:11.236373', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]},{"table":"log_event","inbox":null,"push_consumers":[],"targets":[{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"}]}]}'),
    ('pending 2ac8e8039358ada60b1d0a53a1cdb030', '2ac8e8039358ada60b1d0a53a1cdb030', '2027-01-05 06:25:36.751187', '\nlog_event\n\nno `pending`'),
    ('problem outbox-purge-failing 56e4dffa835ee3301645b45c6433a324', '56e4dffa835ee3301645b45c6433a324', '2027-01-05 06:25:36.706789', 'outbox_event\nthe store rejected a value: Cannot delete or update a parent row: a foreign key constraint fails (`consign_dump`.`outbox_reference`, CONSTRAINT `outbox_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `outbox_event` (`event_id`)) (1451)'),
    ('verification points', 'b570b0be-d62d-4376-8ca3-4cb7e4196dd1', '2027-01-12 06:25:22.711307', 'state {"verification":{"since":{"secs":1799130311,"nanos":679198000},"ledgers":{"\\"main\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:25:11.196383","event_id":"unmarked"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799130311,"nanos":679198000},"sent_before":{"secs":1799130311,"nanos":679198000},"checked_at":{"secs":1799130311,"nanos":679198000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:25:17.887066","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799130317,"nanos":691232000},"sent_before":{"secs":1799130318,"nanos":707324825},"checked_at":{"secs":1799130322,"nanos":696913000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"lost","had_records":false},{"end":{"value":"2027-01-05 06:25:18.759036","event_id":"verified"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130318,"nanos":692589000},"sent_before":{"secs":1799130319,"nanos":701137933},"checked_at":{"secs":1799130320,"nanos":694128000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:25:21.828473","event_id":"queued"},"state":{"Waiting":{"evidence":"None","since":{"secs":1799130322,"nanos":696913000}}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799130321,"nanos":695676000},"sent_before":{"secs":1799130322,"nanos":710351528},"checked_at":{"secs":1799130322,"nanos":696913000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"queued","had_records":false}],"caught_up_at":{"secs":1799130322,"nanos":696913000},"is_starting":false,"wasted_rows":51}},"progress":{"snapshots":[],"drained_until":{"secs":1799130321,"nanos":695676000},"possibly_drained_until":null,"newest_created":{"secs":1799130318,"nanos":758231429},"newest_applied":{"secs":1799130318,"nanos":758231429},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"main\\" outbox_event available_at ","range":{"after":{"value":"2027-01-05 06:25:17.887066","event_id":"lost"},"through":{"value":"2027-01-05 06:25:18.759036","event_id":"verified"}},"created_at":{"secs":1799130318,"nanos":758231429},"sent_after":{"secs":1799130318,"nanos":692589000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130311,"nanos":679198000},"end":{"secs":1799130317,"nanos":691232000}},"no_match_before":{"secs":1799130318,"nanos":758231429}},"routing":16140140428616975401,"checked_at":{"secs":1799130322,"nanos":696913000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":"the published rows of log_event are deleted: keep them, and mark them as sent","has_failed":false,"advice":null,"accepted_until":null,"inputs":7200764910046311395,"outboxes":["main"],"has_seen_queue":true,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":16140140428616975401}'),
    ('verifier points', '75bf330d-7681-4845-b06c-dd986beb2a0d', '2027-01-05 06:25:24.196031', '');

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
INSERT INTO consign_reconcile (`check_name`, `run`, `finished_at`, `left_keys`, `right_keys`, `missing`, `extra`, `different`, `unjudged`, `failure`) VALUES
    ('points', '1', '2027-01-05 06:25:11.529858', '2', '1', '1', '0', '0', '0', NULL);

CREATE TABLE `consign_relay` (
  `outbox` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `partition_count` int NOT NULL,
  `relay` varchar(160) COLLATE utf8mb4_0900_bin NOT NULL,
  `seen_until` datetime(6) NOT NULL,
  PRIMARY KEY (`outbox`,`partition_count`,`relay`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `consign_transaction` (
  `transaction_key` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `state` varchar(16) COLLATE utf8mb4_0900_bin NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `event_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `event_type` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `business_key` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `headers` mediumtext COLLATE utf8mb4_0900_bin,
  `payload` longblob,
  `payload_digest` char(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `attempts` int NOT NULL,
  `created_at` datetime(6) NOT NULL,
  `due_at` datetime(6) NOT NULL,
  `evidence` varchar(16) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `confirmed_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`transaction_key`),
  KEY `idx_open` (`confirmed_at`,`state`,`due_at`,`created_at`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_transaction (`transaction_key`, `state`, `topic`, `event_id`, `event_type`, `business_key`, `headers`, `payload`, `payload_digest`, `attempts`, `created_at`, `due_at`, `evidence`, `confirmed_at`) VALUES
    ('confirmed', 'COMMITTED', 'orders', NULL, 'Paid', 'order:7', NULL, NULL, '8bcbace4a85bfd655264d50663d1000092824d9421d416b685402a8a18ea32d3', '0', '2027-01-05 06:25:11.070633', '2027-01-05 06:27:11.070633', 'STORED', '2027-01-05 06:25:11.072748'),
    ('fenced', 'ROLLED_BACK', 'orders', NULL, NULL, NULL, NULL, NULL, NULL, '0', '2027-01-05 06:25:11.073319', '2027-01-05 06:25:11.073319', NULL, NULL),
    ('unconfirmed', 'COMMITTED', 'orders', NULL, 'Paid', 'order:7', '{"tenant":"7"}', '{"order":7}', '8bcbace4a85bfd655264d50663d1000092824d9421d416b685402a8a18ea32d3', '0', '2027-01-05 06:25:11.069054', '2027-01-05 06:27:11.069054', NULL, NULL);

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
  PRIMARY KEY (`consumer_name`,`business_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`) VALUES
    ('points', 'sent', 'sent', NULL, NULL, '1', '2027-01-05 06:25:11.319448'),
    ('points', 'verified', 'verified', NULL, NULL, '1', '2027-01-05 06:25:18.847936');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('unmarked'),
    ('sent'),
    ('verified');

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

CREATE TABLE `log_event` (
  `id` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregatetype` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregateid` varchar(40) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `type` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` json DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;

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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=7 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('lost', '4', NULL, 'lost', NULL, 'Paid', NULL, '{"name": "lost", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:25:17.887066', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:25:17.887066', '2027-01-05 06:25:17.900190', NULL, 'relay', '2027-01-05 06:25:17.896831', NULL),
    ('old', '3', NULL, NULL, NULL, 'Noted', NULL, NULL, NULL, NULL, NULL, 'SENT', '0', '2026-12-26 06:25:11.609080', NULL, NULL, NULL, NULL, '2026-12-26 06:25:11.609080', '2026-12-26 06:25:11.609080', NULL, NULL, NULL, '................................................'),
    ('queued', '6', NULL, 'queued', NULL, 'Paid', NULL, '{"name": "queued", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:25:21.828473', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:25:21.828473', '2027-01-05 06:25:21.856816', NULL, 'relay', '2027-01-05 06:25:21.853917', NULL),
    ('sent', '1', NULL, 'sent', NULL, 'Paid', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:25:11.195177', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:25:11.195177', '2027-01-05 06:25:11.286794', NULL, 'relay', '2027-01-05 06:25:11.274274', NULL),
    ('unmarked', '2', NULL, 'unmarked', NULL, 'Paid', NULL, '{"name": "unmarked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:25:11.196383', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:25:11.196383', '2027-01-05 06:25:11.286794', NULL, 'relay', '2027-01-05 06:25:11.274274', NULL),
    ('verified', '5', NULL, 'verified', NULL, 'Paid', NULL, '{"name": "verified", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:25:18.759036', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:25:18.759036', '2027-01-05 06:25:18.809953', NULL, 'relay', '2027-01-05 06:25:18.807540', NULL);

CREATE TABLE `outbox_reference` (
  `event_id` varchar(64) COLLATE utf8mb4_0900_bin NOT NULL,
  PRIMARY KEY (`event_id`),
  CONSTRAINT `outbox_reference_ibfk_1` FOREIGN KEY (`event_id`) REFERENCES `outbox_event` (`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_reference (`event_id`) VALUES
    ('old');
