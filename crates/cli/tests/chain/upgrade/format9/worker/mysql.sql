-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130508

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
) ENGINE=InnoDB AUTO_INCREMENT=8 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'fails', 'f05355ec04038a58c1b13530bb0c1f3c', 'relay', '2027-01-05 06:28:22.050990', '2027-01-05 06:28:22.116560', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('2', 'fails', '8ab378f5d9e05927612af8f053e5e23d', 'relay', '2027-01-05 06:28:23.090891', '2027-01-05 06:28:23.111447', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('3', 'fails', 'e77d70fc5ab1d31cfb7341a63fe8e93d', 'relay', '2027-01-05 06:28:23.962526', '2027-01-05 06:28:24.044521', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('4', 'fails', '4e86fa80bc7531223f00bbfc251380d9', 'relay', '2027-01-05 06:28:25.150213', '2027-01-05 06:28:25.285995', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('5', 'fails', '89bd9848d3865c1480338dfa619e0479', 'relay', '2027-01-05 06:28:26.039384', '2027-01-05 06:28:26.081791', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('6', 'fails', 'b4ff5555f29813ec102e0d0d13bdb26c', 'relay', '2027-01-05 06:28:27.025835', '2027-01-05 06:28:27.094424', 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)'),
    ('7', 'slow-hangs', 'f05355ec04038a58c1b13530bb0c1f3c', 'relay', '2027-01-05 06:28:22.050990', '2027-01-05 06:28:27.311445', 'released', 'unknown: the handler is still running after the timeout (waits for a successful call to handler c66184d4459e)');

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
    ('fails', 'outbox_event', 'app', NULL, '67230caf43bc3f33681732b7cb8bc237', '2027-01-05 06:28:22.106006', '2027-01-05 06:28:27.086740', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'bc7f4a4d6486890c9c4c3181c0c04c2cfd60af130926431e9dbd7908212e8e18'),
    ('slow-hangs', 'outbox_event', 'app', NULL, 'ee3e40332f10d7fa2c61b1159bcb6a4f', '2027-01-05 06:28:24.567842', '2027-01-05 06:28:29.547772', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd8b9486131b74f250d12bc184883007db40e07788cae4114b401f266fa08c5d0');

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
    ('sent', 'outbox_event', 'app', '7afbb334-7fb7-852e-933d-58d99d72d910', 'confirmed', 'answer', '204', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:28:20.337929', '2027-01-05 06:28:20.337929', '862f0ef820f9407837b3e3f8d224090f5265074fbb65ff47c5cc81acd486574a');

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
    ('consumers', '74731651-7a4b-4136-aa1c-ea7ca5c4d18f', '2056-12-28 06:28:18.114439', 'state {"consumers":[],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"outbox_event":{"name":"outbox","rename":null}}}'),
    ('destinations', 'dbc3d156-3967-4ff8-9845-c06927dc75ce', '2056-12-28 06:28:18.031298', 'state {"tables":[{"table":"outbox_event","inbox":"app","push_consumers":["app"],"targets":[{"inbox":"app","kind":"worker"}]}]}'),
    ('verification app', '15ac068d-80aa-466f-97dd-4168d3920fdb', '2027-01-12 06:28:18.314498', 'state {"verification":{"since":{"secs":1799130498,"nanos":102778000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[],"caught_up_at":{"secs":1799130498,"nanos":144848000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130498,"nanos":102778000},"end":{"secs":1799130498,"nanos":144848000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":7541581120933061747,"checked_at":{"secs":1799130498,"nanos":144848000},"interval":{"secs":60,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":18260099015698709980,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":7541581120933061747}'),
    ('verifier app', 'db43c2b5-b5f8-4f75-a082-357c4fdd2355', '2027-01-05 06:29:48.137932', '');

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
  PRIMARY KEY (`consumer_name`,`business_key`),
  KEY `idx_push` (`event_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`) VALUES
    ('app:pushed', 'bill:sent', '7afbb334-7fb7-852e-933d-58d99d72d910', '481f749992a9a2c13da0fd47bb215418dc74acdfa0888a2812c757f50d857623', NULL, NULL, '2027-01-05 06:28:20.302836');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('sent');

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
  KEY `idx_pending` (`status`,`available_at`,`event_id`)
) ENGINE=InnoDB AUTO_INCREMENT=6 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('fails', '4', NULL, 'fails', NULL, 'Billed', NULL, '{"name": "fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:28:27.867046', NULL, NULL, 'released', 'the handler failed with status 500, body: the attempt failed (RuntimeError)', '2027-01-05 06:28:20.673308', NULL, '0', NULL, NULL, NULL),
    ('leased-hangs', '2', NULL, 'leased-hangs', NULL, 'Billed', NULL, '{"name": "leased-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-05 06:28:20.432949', '7ee62db7ce65e04d81f229f62c40a751', '2027-01-05 06:38:35.500719', NULL, NULL, '2027-01-05 06:28:20.432949', NULL, NULL, NULL, NULL, NULL),
    ('new', '5', NULL, 'new', NULL, 'Billed', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:28:27.721539', NULL, NULL, NULL, NULL, '2027-01-05 06:28:27.721539', NULL, NULL, NULL, NULL, '................................................'),
    ('sent', '1', NULL, 'sent', NULL, 'Billed', NULL, '{"name": "sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:28:18.918329', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:28:18.918329', '2027-01-05 06:28:20.333727', NULL, 'relay', '2027-01-05 06:28:20.280400', NULL),
    ('slow-hangs', '3', NULL, 'slow-hangs', NULL, 'Billed', NULL, '{"name": "slow-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:28:32.312519', NULL, NULL, 'released', 'unknown: the handler is still running after the timeout (waits for a successful call to handler c66184d4459e)', '2027-01-05 06:28:20.666046', NULL, '0', NULL, NULL, NULL);
