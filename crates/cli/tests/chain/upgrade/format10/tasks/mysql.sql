-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799475956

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
) ENGINE=InnoDB AUTO_INCREMENT=12 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'g1-flaky', 'da6984ec85f1dcb56ec2a78102008025', 'relay', '2027-01-09 06:25:51.263075', '2027-01-09 06:25:51.372688', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('2', 'h1-doomed', 'da6984ec85f1dcb56ec2a78102008025', 'relay', '2027-01-09 06:25:51.263075', '2027-01-09 06:25:51.404679', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('3', 'g1-flaky', '9e8ef5e26c8776a9645ec9ba5ce374a6', 'relay', '2027-01-09 06:25:51.694078', '2027-01-09 06:25:51.836692', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('4', 'h1-doomed', '9e8ef5e26c8776a9645ec9ba5ce374a6', 'relay', '2027-01-09 06:25:51.694078', '2027-01-09 06:25:51.858227', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('5', 'g1-flaky', 'e3cb040e6da9770933e333ea3173bab0', 'relay', '2027-01-09 06:25:52.235012', '2027-01-09 06:25:52.351310', 'dead', 'the handler failed with status 422 and gave the event up, body: gave up after 3 attempts: the attempt failed (RuntimeError at tasks.py:32)'),
    ('6', 'd1-declined', '6a8fb3326fcdd7f7f5f55bfb07e364dc', 'relay', '2027-01-09 06:25:52.869405', '2027-01-09 06:25:52.937986', 'dead', 'the handler failed with status 422, body: the provider has declined'),
    ('7', 'charge-declined', '6a8fb3326fcdd7f7f5f55bfb07e364dc', 'relay', '2027-01-09 06:25:52.869405', '2027-01-09 06:25:52.957653', 'dead', 'the handler failed with status 422 and gave the event up, body: the provider has declined'),
    ('8', 'charge-later', '1944cd1c7e999d01a6dffaccccf79b18', 'relay', '2027-01-09 06:25:53.350444', '2027-01-09 06:25:53.473703', 'released', 'the handler failed with status 500 and `Retry-After`, body: the handler asked for a later retry'),
    ('9', 'mail-flaky', '1944cd1c7e999d01a6dffaccccf79b18', 'relay', '2027-01-09 06:25:53.350444', '2027-01-09 06:25:53.524795', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('10', 'bill-flaky', '1944cd1c7e999d01a6dffaccccf79b18', 'relay', '2027-01-09 06:25:53.350444', '2027-01-09 06:25:53.728255', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)'),
    ('11', 'b1-flaky', '1944cd1c7e999d01a6dffaccccf79b18', 'relay', '2027-01-09 06:25:53.350444', '2027-01-09 06:25:53.813698', 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)');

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
    ('b1-flaky', 'outbox_event', 'app', NULL, '85e97d0346e835831f270ec09fcc5ad2', '2027-01-09 06:25:53.804882', '2027-01-09 06:25:53.810098', NULL, NULL, NULL, 'charge:b1-flaky', NULL, NULL, '0', NULL, NULL, '3b3513fc37e9fff2eb8358878f4e5099ad2a3bfea752e2dddacfd285ed77c7d5'),
    ('bill-flaky', 'outbox_event', 'app', NULL, '9b9492505321ea4afd4351f311385234', '2027-01-09 06:25:53.707261', '2027-01-09 06:25:53.710801', NULL, NULL, NULL, 'bill:bill-flaky', NULL, NULL, '0', NULL, NULL, '52d27554d282b9cf414b23d9d0667bc552367eacc71105bb2224a712f4491155'),
    ('charge-declined', 'outbox_event', 'app', NULL, 'c007e9344667f1c1b7a25e219e21c905', NULL, '2027-01-09 06:25:52.932821', NULL, NULL, NULL, 'charge:charge-declined', NULL, NULL, '0', NULL, NULL, 'e22c43c6e7bb9dfe14577c5126cdde71eb73479b7826540108721ccf832bf8d1'),
    ('charge-later', 'outbox_event', 'app', NULL, 'a6336dcf6c4337391f15fab72176d475', '2027-01-09 06:25:53.439627', '2027-01-09 06:25:53.450012', NULL, NULL, NULL, 'charge:charge-later', NULL, NULL, '0', NULL, NULL, 'd5a8804289ac2d3e6fcbe21902bf68dcff881812f5d9b8b6aa5459230c8ee343'),
    ('g1-flaky', 'outbox_event', 'app', NULL, '003b90c6f375aa5abec8c4a7f1a25fc7', '2027-01-09 06:25:51.342664', '2027-01-09 06:25:52.343299', NULL, NULL, NULL, 'charge:g1-flaky', NULL, NULL, '0', NULL, NULL, 'a508ea0c817cd57d19dfa5e730c479a7fa44d18edd71360c7291faca9590b5f6'),
    ('h1-doomed', 'outbox_event', 'app', NULL, '5f2ff03420b0b44d1e94b571bc8b7ee3', '2027-01-09 06:25:51.389479', '2027-01-09 06:25:51.848803', NULL, NULL, NULL, 'charge:h1-doomed', NULL, NULL, '0', NULL, NULL, '9f0619db9fe2eeb6e1d78d4a90ae07627ebf4cfc5d44eb268f26dc982fdc2cf5'),
    ('mail-flaky', 'outbox_event', 'app', NULL, '3107a8bb2eedc34bf39c6ea74de8dfb0', '2027-01-09 06:25:53.491514', '2027-01-09 06:25:53.500756', NULL, NULL, NULL, 'b3b2eee8-e7d1-8d3e-a703-fe038199faf0', NULL, NULL, '0', NULL, NULL, '44982e80cfcf86474b179da5c51e9da767b93ea5c659859758d3775b9173906c');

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
    ('charge-sent', 'outbox_event', 'app', '81d309ee-26f6-80e9-a497-a1e7f99636f4', 'confirmed', 'applied', '204', 'charge:charge-sent', NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:25:50.368095', '2027-01-09 06:25:50.368095', '70e4190d2dbe10fdac6eb4244a1b0c13f3753f6944250909bfce02f0dccea43e'),
    ('d1-declined', 'outbox_event', 'app', 'f185e6e0-d384-8f41-bf91-b212718a4b9f', 'rejected', 'answer', '422', 'f185e6e0-d384-8f41-bf91-b212718a4b9f', NULL, 'the provider has declined', '0', NULL, NULL, '0', '2027-01-09 06:25:52.945108', '2027-01-09 06:25:52.945108', '74aeda6230fb2bbba08e5e75b8d7fa5397c6ee6079201c1cd38b11add95b4647'),
    ('duplicate', 'outbox_event', 'app', 'e24a5a32-c9b8-8863-bee3-3cd72bff6a05', 'confirmed', 'repeated', '204', 'charge:charge-sent', NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:25:51.021230', '2027-01-09 06:25:51.021230', '90d14974c4b5a905724533883062c4d91a528d37c2c5b70a52014aaf5206b174'),
    ('g2-sent', 'outbox_event', 'app', '5a31a13d-2697-8af5-b7a7-2fef5d295683', 'confirmed', 'applied', '204', 'charge:g2-sent', NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:25:52.495245', '2027-01-09 06:25:52.495245', 'bb1e4785e8ad0b84ef7234e4bb86ce40c85646d4bef2f890bb47232b85ab1b70'),
    ('mail-sent', 'outbox_event', 'app', '8ab6adbd-dae5-8c82-bc0d-6b4c080f365f', 'confirmed', 'applied', '204', '8ab6adbd-dae5-8c82-bc0d-6b4c080f365f', NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:25:50.307855', '2027-01-09 06:25:50.307855', 'e76e128bf8d6a7ea65faeb5b02b1bcabc1a7eb8056c1ccdb3bd299446c09d2de'),
    ('skip-sent', 'outbox_event', 'app', 'b6a7f9e7-2bd0-86e2-be47-7c28c5eaaa38', 'confirmed', 'skipped', '204', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:25:50.211597', '2027-01-09 06:25:50.211597', '7ada2a5620b88a74ecd67b08e0d27c06027ccf1aef2836a9dbb4b24843b09c1e');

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
    ('consumers', 'f8bdcec3-9850-4253-9d30-edce84f152be', '2057-01-01 06:25:50.029362', 'state {"consumers":[],"changes":[],"replaced_names":[],"predecessors":{},"outboxes":{"outbox_event":{"name":"outbox","rename":null}}}'),
    ('destinations', '2ae60c48-12fe-498f-b2f0-22719761e8f1', '2057-01-01 06:25:49.930020', 'state {"tables":[{"table":"outbox_event","inbox":"app","push_consumers":["app"],"targets":[{"inbox":"app","kind":"worker"}]}]}'),
    ('ordered outbox_event', 'relay', '2058-09-17 08:12:30.093777', ''),
    ('probe 6358a15ecba06070833edda05baa9b64', '6358a15ecba06070833edda05baa9b64', '2027-01-09 06:35:49.684649', ''),
    ('types 7009bbaa1428369f8dd0a32a0445019e', '7009bbaa1428369f8dd0a32a0445019e', '2027-01-09 06:27:05.025175', 'types {"app":{"except":["Exported"]}}'),
    ('verification app', '7e1f54c9-242b-4d7e-aea3-cdab934cbc49', '2027-04-09 06:25:50.005096', 'state {"verification":{"since":null,"ledgers":{},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":null,"no_match_before":{"secs":0,"nanos":0}},"routing":0,"checked_at":{"secs":0,"nanos":0},"interval":{"secs":0,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":null,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{"\\"outbox\\" outbox_event available_at ":{"taken_at":{"secs":1799475950,"nanos":2524000},"newest":null,"gaps":[],"unlisted":0}},"baseline_routing":7541581120933061747}'),
    ('verifier app', '1e731b2b-35eb-4b30-ac18-21a861fe11d9', '2027-01-09 06:27:20.042260', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('app:runs', 'b3b2eee8-e7d1-8d3e-a703-fe038199faf0', '1', 'failed', '2027-01-09 06:25:53.464548'),
    ('app:runs', 'bill:bill-flaky', '1', 'failed', '2027-01-09 06:25:53.690456'),
    ('app:runs', 'charge:b1-flaky', '1', 'failed', '2027-01-09 06:25:53.791387'),
    ('app:runs', 'charge:charge-declined', '1', 'given up', '2027-01-09 06:25:52.912674'),
    ('app:runs', 'charge:charge-hangs', '1', 'running:af8b4ba47f4138552ef177bc20881a36', '2027-01-09 06:26:09.535003'),
    ('app:runs', 'charge:charge-later', '0', 'failed', '2027-01-09 06:25:53.420673'),
    ('app:runs', 'charge:g1-flaky', '3', 'given up', '2027-01-09 06:25:52.319721'),
    ('app:runs', 'charge:h1-doomed', '2', 'failed', '2027-01-09 06:25:51.833310'),
    ('app:runs', 'f185e6e0-d384-8f41-bf91-b212718a4b9f', '1', 'ending', '2027-01-09 06:25:52.907727');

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
    ('app', 'bill:once', NULL, NULL, NULL, NULL, '2027-01-09 06:25:47.801935'),
    ('app', 'charge:charge-sent', '81d309ee-26f6-80e9-a497-a1e7f99636f4', 'c0fc8f42d2c6b693b22eb5c4283f69a44f45d2312464ac6d5a23b39f0a96972e', NULL, '0', '2027-01-09 06:25:50.353626'),
    ('app', 'charge:g2-sent', '5a31a13d-2697-8af5-b7a7-2fef5d295683', '723d0f64335dc44a0e24814a1ae4dcb20d9c182166dc066fdbe578219b76bb2f', NULL, '0', '2027-01-09 06:25:52.447248'),
    ('app', 'mail-sent', '8ab6adbd-dae5-8c82-bc0d-6b4c080f365f', '74ab1ec3f51e5b47ee6acc2a0f49e3616d3b4759d330b19dd244265eead47b39', NULL, '0', '2027-01-09 06:25:50.237847'),
    ('app:pushed', '8ab6adbd-dae5-8c82-bc0d-6b4c080f365f', '8ab6adbd-dae5-8c82-bc0d-6b4c080f365f', '74ab1ec3f51e5b47ee6acc2a0f49e3616d3b4759d330b19dd244265eead47b39', NULL, NULL, '2027-01-09 06:25:50.229247'),
    ('app:pushed', 'bill:once', NULL, NULL, NULL, '0', '2027-01-09 06:25:47.802596'),
    ('app:pushed', 'charge:charge-sent', '81d309ee-26f6-80e9-a497-a1e7f99636f4', 'c0fc8f42d2c6b693b22eb5c4283f69a44f45d2312464ac6d5a23b39f0a96972e', NULL, NULL, '2027-01-09 06:25:50.352590'),
    ('app:pushed', 'charge:g2-sent', '5a31a13d-2697-8af5-b7a7-2fef5d295683', '723d0f64335dc44a0e24814a1ae4dcb20d9c182166dc066fdbe578219b76bb2f', NULL, NULL, '2027-01-09 06:25:52.444679');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('once'),
    ('mail-sent in run 1'),
    ('charge-sent in run 1'),
    ('g1-flaky given up'),
    ('g2-sent in run 1'),
    ('charge-declined given up');

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO handled_request (`name`, `idempotency_key`) VALUES
    ('mail-sent', '66beb073-28c2-8b65-9a27-0710f3210ce4'),
    ('charge-sent', 'b6eecc35-eb2e-8557-b629-0657c6d9583d'),
    ('g1-flaky', '44c7268d-a761-8c67-80a2-98d4b4280038'),
    ('h1-doomed', '148f7423-c680-8417-857b-bbf923577e82'),
    ('g1-flaky', '44c7268d-a761-8c67-80a2-98d4b4280038'),
    ('h1-doomed', '148f7423-c680-8417-857b-bbf923577e82'),
    ('g1-flaky', '44c7268d-a761-8c67-80a2-98d4b4280038'),
    ('g2-sent', '9350035f-5927-8732-82ea-20245c4f626d'),
    ('d1-declined', 'fd5b7dbb-f531-8748-9a68-ecdfb53bd0d8'),
    ('charge-declined', 'ec981551-2a34-80e9-8ccc-21b20eb9ec25'),
    ('mail-flaky', '192045f1-8f08-8dbd-89e5-fbd0cf9a787d'),
    ('b1-flaky', '5d528e8d-4459-8e0d-a6e5-141c67056ba9'),
    ('charge-hangs', '3a79e4b9-049b-873c-9333-12456bd24eee');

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
  KEY `idx_aggregate` (`aggregate_id`,`status`,`sequence`,`aggregate_type`)
) ENGINE=InnoDB AUTO_INCREMENT=25 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('b1-flaky', '14', NULL, 'b', NULL, 'Charged', NULL, '{"name": "b1-flaky", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:25:53.814570', NULL, NULL, 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)', '2027-01-09 06:25:53.282541', NULL, '0', NULL, NULL, NULL),
    ('b2-postponed', '15', NULL, 'b', NULL, 'Charged', NULL, '{"name": "b2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 07:28:32.304227', NULL, '2027-01-09 07:28:32.304227', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:25:53.283367', NULL, '0', NULL, NULL, NULL),
    ('b3-postponed', '16', NULL, 'b', NULL, 'Mailed', NULL, '{"name": "b3-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 07:28:32.304227', NULL, '2027-01-09 07:28:32.304227', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:25:53.283573', NULL, '0', NULL, NULL, NULL),
    ('bill-flaky', '18', NULL, 'bill-flaky', NULL, 'Billed', NULL, '{"name": "bill-flaky", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:25:53.734722', NULL, NULL, 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)', '2027-01-09 06:25:53.283809', NULL, '0', NULL, NULL, NULL),
    ('charge-declined', '11', NULL, 'charge-declined', NULL, 'Charged', NULL, '{"name": "charge-declined", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2027-01-09 06:25:52.785970', '00000000000000000000000000000001', NULL, 'dead', 'the handler failed with status 422 and gave the event up, body: the provider has declined', '2027-01-09 06:25:52.785970', NULL, NULL, NULL, NULL, NULL),
    ('charge-hangs', '21', NULL, 'charge-hangs', NULL, 'Charged', NULL, '{"name": "charge-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENDING', '1', '2027-01-09 06:25:54.437552', 'f7379bfadcd552783162cb5b9f1c01ea', '2027-01-09 06:26:14.513001', NULL, NULL, '2027-01-09 06:25:54.437552', NULL, NULL, NULL, NULL, NULL),
    ('charge-later', '19', NULL, 'charge-later', NULL, 'Charged', NULL, '{"name": "charge-later", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 07:25:53.478685', NULL, NULL, 'released', 'the handler failed with status 500 and `Retry-After`, body: the handler asked for a later retry', '2027-01-09 06:25:53.283894', NULL, '0', NULL, NULL, NULL),
    ('charge-sent', '3', NULL, 'charge-sent', NULL, 'Charged', NULL, '{"name": "charge-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:25:48.456164', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:25:48.456164', '2027-01-09 06:25:50.359619', NULL, 'relay', '2027-01-09 06:25:50.106757', NULL),
    ('d1-declined', '12', NULL, 'd', NULL, 'Mailed', NULL, '{"name": "d1-declined", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '1', '2027-01-09 06:25:52.786649', NULL, NULL, 'dead', 'the handler failed with status 422, body: the provider has declined', '2027-01-09 06:25:52.786649', NULL, NULL, NULL, NULL, NULL),
    ('d2-blocked', '13', NULL, 'd', NULL, 'Mailed', NULL, '{"name": "d2-blocked", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:26:22.936182', NULL, NULL, 'released', 'an earlier event of its aggregate is DEAD', '2027-01-09 06:25:52.786858', NULL, '0', NULL, NULL, NULL),
    ('duplicate', '6', NULL, NULL, NULL, 'Charged', NULL, '{"name": "charge-sent", "account": "open", "amount": 10}', NULL, NULL, NULL, 'SENT', '1', '2027-01-09 06:25:50.903286', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:25:50.903286', '2027-01-09 06:25:51.007920', NULL, 'relay', '2027-01-09 06:25:50.946871', NULL),
    ('export-new', '20', NULL, 'export-new', NULL, 'Exported', NULL, '{"name": "export-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:25:54.436959', NULL, NULL, NULL, NULL, '2027-01-09 06:25:54.436959', NULL, NULL, NULL, NULL, '................................................'),
    ('g1-flaky', '7', NULL, 'g', NULL, 'Charged', NULL, '{"name": "g1-flaky", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '3', '2027-01-09 06:25:51.187953', '00000000000000000000000000000001', NULL, 'dead', 'the handler failed with status 422 and gave the event up, body: gave up after 3 attempts: the attempt failed (RuntimeError at tasks.py:32)', '2027-01-09 06:25:51.187953', NULL, '0', NULL, NULL, NULL),
    ('g2-sent', '8', NULL, 'g', NULL, 'Charged', NULL, '{"name": "g2-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:25:52.371824', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:25:51.192608', '2027-01-09 06:25:52.478734', '0', 'relay', '2027-01-09 06:25:52.389297', NULL),
    ('g3-new', '22', NULL, 'g', NULL, 'Charged', NULL, '{"name": "g3-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:25:54.981239', NULL, NULL, NULL, NULL, '2027-01-09 06:25:54.981239', NULL, NULL, NULL, NULL, '................................................'),
    ('h1-doomed', '9', NULL, 'h', NULL, 'Charged', NULL, '{"name": "h1-doomed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '2', '2027-01-09 07:25:51.861394', NULL, NULL, 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)', '2027-01-09 06:25:51.193483', NULL, '0', NULL, NULL, NULL),
    ('h2-postponed', '10', NULL, 'h', NULL, 'Charged', NULL, '{"name": "h2-postponed", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 07:28:32.304227', NULL, '2027-01-09 07:28:32.304227', 'released', 'an earlier event of its aggregate is not SENT yet', '2027-01-09 06:25:51.193794', NULL, '0', NULL, NULL, NULL),
    ('mail-flaky', '17', NULL, 'mail-flaky', NULL, 'Mailed', NULL, '{"name": "mail-flaky", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:25:53.531229', NULL, NULL, 'retry', 'the handler failed with status 500, body: the attempt failed (RuntimeError at tasks.py:32)', '2027-01-09 06:25:53.283707', NULL, '0', NULL, NULL, NULL),
    ('mail-sent', '4', NULL, 'mail-sent', NULL, 'Mailed', NULL, '{"name": "mail-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:25:48.457041', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:25:48.457041', '2027-01-09 06:25:50.285555', NULL, 'relay', '2027-01-09 06:25:50.106757', NULL),
    ('once', '24', NULL, 'once', NULL, 'Billed', NULL, '{"name": "once", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:25:54.982180', NULL, NULL, NULL, NULL, '2027-01-09 06:25:54.982180', NULL, NULL, NULL, NULL, '................................................'),
    ('s1-cancelled', '1', NULL, 's', NULL, 'Charged', NULL, '{"name":"s1-cancelled"}', NULL, NULL, NULL, 'DISCARDED', '0', '2027-01-09 07:25:47.780885', NULL, NULL, 'discarded', NULL, '2027-01-09 06:25:47.780885', NULL, NULL, NULL, NULL, '................................................'),
    ('s2-scheduled', '2', NULL, 's', NULL, 'Charged', NULL, '{"name":"s2-scheduled"}', NULL, NULL, NULL, 'NEW', '0', '2027-01-09 07:25:47.786006', NULL, NULL, NULL, NULL, '2027-01-09 06:25:47.786006', NULL, NULL, NULL, NULL, '................................................'),
    ('s3-new', '23', NULL, 's', NULL, 'Charged', NULL, '{"name": "s3-new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:25:54.981970', NULL, NULL, NULL, NULL, '2027-01-09 06:25:54.981970', NULL, NULL, NULL, NULL, '................................................'),
    ('skip-sent', '5', NULL, 'skip-sent', NULL, 'Noted', NULL, '{"name": "skip-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:25:48.457223', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:25:48.457223', '2027-01-09 06:25:50.178864', NULL, 'relay', '2027-01-09 06:25:50.106757', NULL);
