-- Written by `cargo xtask dump` with release 82b45280. Do not edit.
-- Unix time: 1798798959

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
) ENGINE=InnoDB AUTO_INCREMENT=5 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'push-released', '0784c3580234c4ba8886f5e6cc217b54', 'relay', '2027-01-01 10:22:35.005145', '2027-01-01 10:22:35.018297', 'dead', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it'),
    ('2', 'push-rejected', '2475c693ad5e9739d23db3d1c3df7ecb', 'relay', '2027-01-01 10:22:36.258572', '2027-01-01 10:22:36.266524', 'retry', 'the handler failed with status 422'),
    ('3', 'push-rejected', '31f851038e397fe4a89c8148e26970c5', 'relay', '2027-01-01 10:22:36.650404', '2027-01-01 10:22:36.653207', 'dead', 'the handler failed with status 422'),
    ('4', 'push-fails', 'abbef1e1047ad709707031b203cf0d14', 'relay', '2027-01-01 10:22:37.046932', '2027-01-01 10:22:37.053427', 'released', 'the handler failed with status 500');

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
    ('1', '2027-01-01 10:22:34.208705', 'operator', 'change_confirm', 'points', NULL),
    ('2', '2027-01-01 10:22:38.317231', 'operator', 'event_requeue', 'push-released', NULL);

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
    ('push-fails', 'outbox_event', 'billing', NULL, 'd58a1d1e75312d294bd463bbb2397ab3', '2027-01-01 10:22:37.015995', '2027-01-01 10:22:37.037167', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '462520986a527cf03ec6279f462dea65e2742f9d6f73a267c2ddee10c7b8ade1'),
    ('push-hangs', 'outbox_event', 'billing', NULL, 'f36371938ad18516552ea2395e2122c3', '2027-01-01 10:22:37.309274', '2027-01-01 10:32:37.307177', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'fa95fc6e18b6619eaec9987c24df981c3ab7958a8847b660381bb1a089fa531c');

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
    ('push-rejected', 'outbox_event', 'billing', '2bd7e36d-12b9-882e-b757-83ba04b3ecd2', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', NULL, '2027-01-01 10:22:36.668457', 'af4eb8003575d2834ca39966b991a371d196c35414932fd50a7ad7363c9bafa8'),
    ('push-sent', 'outbox_event', 'billing', 'f07561d4-14ec-8d59-a8bb-6bdf3e802184', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-01 10:22:31.460088', '2027-01-01 10:22:31.488455', '1b88ee791827ce6cab6e368735311c51e571c9c75f9afad7b92c919a9ee047b1');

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
    ('10000000', '1340000000', '1798798940000000', '1', '0', '392', '1', '1', '0', '375', '1', '0', NULL, NULL),
    ('10000000', '1350000000', '1798798950000000', '0', '0', '0', '0', '2', '1', '7200410', '2', '0', NULL, NULL),
    ('300000000', '37200000000', '1798798800000000', '1', '0', '392', '1', '3', '1', '7200785', '3', '0', NULL, NULL),
    ('3600000000', '122400000000', '1798797600000000', '1', '0', '392', '1', '3', '1', '7200785', '3', '0', NULL, NULL);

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
) ENGINE=InnoDB AUTO_INCREMENT=2 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_parked_delivery (`id`, `consumer_name`, `content_digest`, `business_key`, `message_id`, `message_type`, `source`, `headers`, `payload`, `reason`, `detail`, `attempts`, `aggregate`, `version`, `due_at`, `lease_token`, `locked_until`, `parked_at`) VALUES
    ('1', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-01T10:22:35.405613Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', NULL, NULL, '2027-01-01 10:23:20.500298', NULL, NULL, '2027-01-01 10:22:35.722088');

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
    ('outbox_event', '0', '0', 'relay-3f4e6bde', 'b391a618e87c4a8d9b8389cc99d30810', '2027-01-01 11:22:33.914090');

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
    ('consumers', 'b65211e4-8a00-4c51-ac89-8a5fbca386ae', '2056-12-24 10:22:34.205985', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"}],"changes":[{"before":{"name":"bonus","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"after":{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"at":{"secs":1798798950,"nanos":333709000},"is_confirmed":true}],"replaced_names":["bonus"]}'),
    ('verification billing', '9df6639f-fc15-4f72-95f9-1f49b7bc5e66', '2027-01-08 10:22:37.010216', 'state {"verification":{"since":{"secs":1798798956,"nanos":925355000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-01 10:22:35.405613","event_id":"parked"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1798798950,"nanos":84212000},"sent_before":{"secs":1798798956,"nanos":84701387},"checked_at":{"secs":1798798955,"nanos":927077000}}],"caught_up_at":{"secs":1798798956,"nanos":925355000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[]},"routing":6669547518377633199,"checked_at":{"secs":1798798956,"nanos":925355000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":"consumed_operation has no record of this consumer under the name \\"billing:pushed\\": check that it is running, or set `applied` to the database and table of its records","has_failed":false,"advice":null,"accepted_until":null}'),
    ('verification points', '8f7e52a5-bf17-4502-a193-aab567a70cca', '2027-01-08 10:22:37.007097', 'state {"verification":{"since":{"secs":1798798950,"nanos":69486000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-01 10:22:29.117824","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1798798950,"nanos":69486000},"sent_before":{"secs":1798798950,"nanos":220675004},"checked_at":{"secs":1798798950,"nanos":69486000}},{"end":{"value":"2027-01-01 10:22:30.725261","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1798798950,"nanos":69486000},"sent_before":{"secs":1798798951,"nanos":3419724},"checked_at":{"secs":1798798956,"nanos":916203000}},{"end":{"value":"2027-01-01 10:22:31.306572","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1798798950,"nanos":916236000},"sent_before":{"secs":1798798951,"nanos":995746607},"checked_at":{"secs":1798798955,"nanos":917058000}},{"end":{"value":"2027-01-01 10:22:34.362044","event_id":"delayed-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798798953,"nanos":908234000},"sent_before":{"secs":1798798955,"nanos":197809477},"checked_at":{"secs":1798798955,"nanos":917058000}},{"end":{"value":"2027-01-01 10:22:35.405613","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798798954,"nanos":914687000},"sent_before":{"secs":1798798956,"nanos":86019312},"checked_at":{"secs":1798798956,"nanos":916203000}}],"caught_up_at":{"secs":1798798956,"nanos":916203000},"is_starting":false,"wasted_rows":51}},"progress":{"snapshots":[],"drained_until":{"secs":1798798953,"nanos":908234000},"possibly_drained_until":null,"newest_created":{"secs":1798798951,"nanos":302889074},"newest_applied":{"secs":1798798951,"nanos":302889074},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-01 10:22:30.725261","event_id":"lost"},"through":{"value":"2027-01-01 10:22:31.304960","event_id":"paid-sent"}},"created_at":{"secs":1798798951,"nanos":302889074},"sent_after":{"secs":1798798950,"nanos":916236000}},{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-01 10:22:31.306572","event_id":"push-sent"},"through":{"value":"2027-01-01 10:22:34.362044","event_id":"delayed-sent"}},"created_at":{"secs":1798791754,"nanos":351407327},"sent_after":{"secs":1798798953,"nanos":908234000}}]},"routing":6669547518377633199,"checked_at":{"secs":1798798956,"nanos":916203000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null}'),
    ('verifier billing', '7b35e7f0-bae1-454d-b591-10e099f3341a', '2027-01-01 10:22:38.421735', ''),
    ('verifier points', '7b35e7f0-bae1-454d-b591-10e099f3341a', '2027-01-01 10:22:38.413605', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('consign:purge-cutoff', 'billing:pushed', '1767262948595499', NULL, '2027-01-01 10:22:28.624764'),
    ('consign:released-push', 'push-released', '1000000000000000', NULL, '2027-01-01 10:22:38.237598');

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
  PRIMARY KEY (`consumer_name`,`business_key`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consumed_operation (`consumer_name`, `business_key`, `event_id`, `fingerprint`, `aggregate_version`, `comparison_version`, `applied_at`) VALUES
    ('bonus', 'bonus-sent', 'bonus-sent', 'content:3dd69545d303c9e12ba8c2494c6857c9e1a26aac0d5f9fe38d78dd86', NULL, '1', '2027-01-01 10:22:29.473401'),
    ('points', 'delayed-sent', 'delayed-sent', 'content:146ee3995652b265b085f32e01ca2386061239044f7769b01f3b3288', NULL, '1', '2027-01-01 10:22:34.598148'),
    ('points', 'paid-sent', 'paid-sent', 'content:f45147f6ceb9bde4fb0a10bff0140d5cad80ea21bfc6047be5d29ecc', NULL, '1', '2027-01-01 10:22:31.449782');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('bonus-sent'),
    ('paid-sent'),
    ('delayed-sent');

CREATE TABLE `handled_request` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(80) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO handled_request (`name`, `idempotency_key`) VALUES
    ('push-sent', 'f07561d4-14ec-8d59-a8bb-6bdf3e802184'),
    ('push-hangs', '468f9bd5-3904-8b40-aa7e-9b23fab3c282');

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
  KEY `idx_order` (`status`,`sequence`)
) ENGINE=InnoDB AUTO_INCREMENT=14 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('bonus-sent', '1', NULL, 'bonus-sent', NULL, 'Paid', NULL, '{"name": "bonus-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-01 10:22:29.117824', NULL, NULL, 'confirmed', NULL, '2027-01-01 10:22:29.117824', '2027-01-01 10:22:29.446042', NULL, 'relay', NULL, NULL),
    ('delayed-sent', '5', NULL, 'delayed-sent', NULL, 'Paid', NULL, '{"name": "delayed-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-01 10:22:34.362044', NULL, NULL, 'confirmed', NULL, '2027-01-01 08:22:34.362044', '2027-01-01 10:22:34.471244', '7200000000', 'relay', NULL, NULL),
    ('lost', '2', NULL, NULL, NULL, 'Paid', NULL, '{"name": "lost", "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2027-01-01 10:22:30.725261', NULL, NULL, 'confirmed', NULL, '2027-01-01 10:22:30.725261', '2027-01-01 10:22:30.810353', NULL, 'relay', NULL, NULL),
    ('new', '11', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 10:22:37.813728', NULL, NULL, NULL, NULL, '2027-01-01 10:22:37.813728', NULL, NULL, NULL, NULL, '................................................'),
    ('order-1', '12', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-1", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 10:22:38.554104', NULL, NULL, NULL, NULL, '2027-01-01 10:22:38.554104', NULL, NULL, NULL, NULL, '................................................'),
    ('order-2', '13', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-2", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 10:21:38.554605', NULL, NULL, NULL, NULL, '2027-01-01 10:22:38.554605', NULL, NULL, NULL, NULL, '................................................'),
    ('paid-sent', '3', NULL, 'paid-sent', NULL, 'Paid', NULL, '{"name": "paid-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-01 10:22:31.304960', NULL, NULL, 'confirmed', NULL, '2027-01-01 10:22:31.304960', '2027-01-01 10:22:31.417947', NULL, 'relay', NULL, NULL),
    ('parked', '7', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-01 10:22:35.405613', NULL, NULL, 'confirmed', NULL, '2027-01-01 10:22:35.405613', '2027-01-01 10:22:35.474273', NULL, 'relay', NULL, NULL),
    ('push-fails', '9', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 11:22:37.160243', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-01 10:22:36.946723', NULL, '0', NULL, NULL, NULL),
    ('push-hangs', '10', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 10:22:37.280749', NULL, NULL, NULL, NULL, '2027-01-01 10:22:37.280749', NULL, NULL, NULL, NULL, '................................................'),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-01 10:22:36.127943', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-01 10:22:36.127943', NULL, '0', NULL, NULL, NULL),
    ('push-released', '6', NULL, 'push-released', NULL, 'Billed', NULL, '{"name": "push-released", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-01 10:22:38.313354', NULL, NULL, 'requeued', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it', '2025-11-27 10:22:34.874539', NULL, NULL, NULL, NULL, NULL),
    ('push-sent', '4', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-01 10:22:31.306572', NULL, NULL, 'confirmed', NULL, '2027-01-01 10:22:31.306572', '2027-01-01 10:22:31.468581', NULL, 'relay', NULL, NULL);
