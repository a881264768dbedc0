-- Written by `cargo xtask dump` with release ef958a61. Do not edit.
-- Unix time: 1798902780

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
) ENGINE=InnoDB AUTO_INCREMENT=15 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'push-released', '05f4b2be317b46fbb2d3a299f5e5c9a3', 'relay', '2027-01-02 15:12:50.795864', '2027-01-02 15:12:50.810383', 'dead', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it'),
    ('2', 'push-rejected', 'd548137b23428e00d0082d2d12daa610', 'relay', '2027-01-02 15:12:52.514141', '2027-01-02 15:12:52.522434', 'retry', 'the handler failed with status 422'),
    ('3', 'push-rejected', '66dc1531bfe7235cb6564b5c5311d7a7', 'relay', '2027-01-02 15:12:53.300934', '2027-01-02 15:12:53.316351', 'dead', 'the handler failed with status 422'),
    ('4', 'push-fails', '44d061d4073d75d515c7ee0d5fa608ee', 'relay', '2027-01-02 15:12:54.083603', '2027-01-02 15:12:54.110284', 'released', 'the handler failed with status 500'),
    ('5', 'mail-1-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.669950', '2027-01-02 15:12:55.692885', 'released', 'the handler failed with status 503'),
    ('6', 'mail-3-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.776997', '2027-01-02 15:12:55.803658', 'released', 'the handler failed with status 503'),
    ('7', 'mail-4-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.776997', '2027-01-02 15:12:55.803658', 'released', 'the handler failed with status 503'),
    ('8', 'mail-5-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.776997', '2027-01-02 15:12:55.803658', 'released', 'the handler failed with status 503'),
    ('9', 'mail-6-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.776997', '2027-01-02 15:12:55.803658', 'released', 'the handler failed with status 503'),
    ('13', 'mail-2-unavailable', '459a47c2e2d9effa5d332ca3ee43ccf4', 'relay', '2027-01-02 15:12:55.849629', '2027-01-02 15:12:55.862262', 'released', 'the handler failed with status 503'),
    ('14', 'mail-12-unavailable', 'ba67136180c911c1ee03768afd20fe69', 'relay', '2027-01-02 15:12:56.469111', '2027-01-02 15:12:56.479481', 'released', 'the handler failed with status 503');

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
    ('1', '2027-01-02 15:12:49.616955', 'operator', 'change_confirm', 'points', NULL),
    ('2', '2027-01-02 15:12:57.799406', 'operator', 'event_requeue', 'push-released', NULL);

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
    ('mail-1-unavailable', 'outbox_event', 'mailer', NULL, 'ceee48c031178fbef82421b3055c56a4', '2027-01-02 15:12:55.557208', '2027-01-02 15:12:55.632350', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd4a68a110ceca381972c527349688d246d1338a5dfa2ccd8e28d0d9fca3ec84c'),
    ('mail-12-unavailable', 'outbox_event', 'mailer', NULL, '572aeb63aad7df34727fa0551b606cc5', '2027-01-02 15:12:56.407210', '2027-01-02 15:12:56.430318', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '8492b153326ce03c0c36f8638d96557f949b1c3d550467859ec26d53955b5335'),
    ('mail-2-unavailable', 'outbox_event', 'mailer', NULL, '01a6b82d89156436a9e25eb62def2ddc', '2027-01-02 15:12:55.625130', '2027-01-02 15:12:55.693411', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9325002b7ba829685186b1e793ce338713b39b70b2a628e759264a786ea9dca5'),
    ('mail-3-unavailable', 'outbox_event', 'mailer', NULL, '6c0975b50ae9f2347625b870afca1a24', '2027-01-02 15:12:55.634271', '2027-01-02 15:12:55.686774', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '78fefbd1d1334334e19f9ad64e9d53c737583d1cb3d5e26a877f2ecf0bb2027e'),
    ('mail-4-unavailable', 'outbox_event', 'mailer', NULL, '02865d27c96eb02a618c6bf8ff6f2dc8', '2027-01-02 15:12:55.576351', '2027-01-02 15:12:55.662446', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'ffa09660f6fa7ccf19a0088f8fd299a4d8b5e2a266c675f64eb1b9e9d64a3a9e'),
    ('mail-5-unavailable', 'outbox_event', 'mailer', NULL, '8f63fb5a5dde26eb9f2edc1729d6e7a1', '2027-01-02 15:12:55.623370', '2027-01-02 15:12:55.670664', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '6b509185d9a6f8975c15b01a7bb6b139fb35f82246134ca7055bcd308b945afe'),
    ('mail-6-unavailable', 'outbox_event', 'mailer', NULL, 'b9989d261234e5f5047a363053b662c4', '2027-01-02 15:12:55.600035', '2027-01-02 15:12:55.664966', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd653d95bc9e5810496464fc984c4e55972c75cd0b083a3f59ef9028cf18975c6'),
    ('push-fails', 'outbox_event', 'billing', NULL, '556120640c951086354e946fecebbf83', '2027-01-02 15:12:54.022719', '2027-01-02 15:12:54.056875', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '462520986a527cf03ec6279f462dea65e2742f9d6f73a267c2ddee10c7b8ade1');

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
    ('push-rejected', 'outbox_event', 'billing', '2bd7e36d-12b9-882e-b757-83ba04b3ecd2', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-02 15:12:53.367937', '2027-01-02 15:12:53.367937', 'af4eb8003575d2834ca39966b991a371d196c35414932fd50a7ad7363c9bafa8'),
    ('push-sent', 'outbox_event', 'billing', 'f07561d4-14ec-8d59-a8bb-6bdf3e802184', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-02 15:12:46.784861', '2027-01-02 15:12:46.784861', '1b88ee791827ce6cab6e368735311c51e571c9c75f9afad7b92c919a9ee047b1');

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
    ('10000000', '760000000', '1798902760000000', '1', '0', '935', '1', '1', '0', '808', '1', '0', NULL, NULL),
    ('10000000', '770000000', '1798902770000000', '5', '3', '7200786', '5', '3', '4', '7200478', '2', '2', NULL, NULL),
    ('300000000', '54600000000', '1798902600000000', '6', '3', '7201721', '6', '4', '4', '7201286', '3', '2', NULL, NULL),
    ('3600000000', '226800000000', '1798902000000000', '6', '3', '7201721', '6', '4', '4', '7201286', '3', '2', NULL, NULL);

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
    ('1', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-02T15:12:51.323445Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', NULL, NULL, '2027-01-02 15:13:29.487434', NULL, NULL, '2027-01-02 15:12:51.704139');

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
    ('outbox_event', '0', '0', 'relay-f9cde22c', '74e7f3d8151744e6b3b590c89032c905', '2027-01-02 16:12:56.517883');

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
    ('consumers', '358c242e-ce64-41f1-bd1e-f6cc3d658186', '2056-12-25 15:12:49.609658', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"}],"changes":[{"before":{"name":"bonus","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"after":{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"at":{"secs":1798902764,"nanos":635341000},"is_confirmed":true}],"replaced_names":["bonus"],"predecessors":{"points":"bonus"}}'),
    ('verification billing', 'ef998b0c-1f30-46bb-aeed-3bb53b7b1b39', '2027-01-09 15:12:56.057819', 'state {"verification":{"since":{"secs":1798902764,"nanos":102070000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:12:42.409256","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":102070000},"sent_before":{"secs":1798902764,"nanos":102070000},"checked_at":{"secs":1798902764,"nanos":102070000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-02 15:12:45.370837","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":820988000},"sent_before":{"secs":1798902765,"nanos":879702225},"checked_at":{"secs":1798902769,"nanos":595567000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:46.394093","event_id":"paid-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902765,"nanos":609650000},"sent_before":{"secs":1798902766,"nanos":933694497},"checked_at":{"secs":1798902770,"nanos":644298000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:46.398622","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":1,"sent_after":{"secs":1798902766,"nanos":650765000},"sent_before":{"secs":1798902767,"nanos":868943387},"checked_at":{"secs":1798902773,"nanos":629270000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"push-sent","had_records":false},{"end":{"value":"2027-01-02 15:12:50.099511","event_id":"delayed-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902769,"nanos":595567000},"sent_before":{"secs":1798902770,"nanos":913339833},"checked_at":{"secs":1798902774,"nanos":675771000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:51.323445","event_id":"parked"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902770,"nanos":644298000},"sent_before":{"secs":1798902772,"nanos":48674280},"checked_at":{"secs":1798902775,"nanos":628990000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1798902775,"nanos":628990000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902764,"nanos":102070000},"end":{"secs":1798902775,"nanos":628990000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1798902775,"nanos":628990000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":"consumed_operation has no record of this consumer under the name \\"billing:pushed\\": check that it is running, or set `applied` to the database and table of its records","has_failed":false,"advice":null,"accepted_until":null,"inputs":5685156015113832775,"outboxes":[],"has_seen_queue":true,"missing_queue":null,"has_unmarked_pushes":true,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification mailer', '8319b9f5-50c7-4517-ad44-0a3a3026a60d', '2027-01-09 15:12:56.074828', 'state {"verification":{"since":{"secs":1798902764,"nanos":159380000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:12:42.409256","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":159380000},"sent_before":{"secs":1798902764,"nanos":159380000},"checked_at":{"secs":1798902764,"nanos":159380000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-02 15:12:45.370837","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":891304000},"sent_before":{"secs":1798902765,"nanos":878359538},"checked_at":{"secs":1798902769,"nanos":631662000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:46.394093","event_id":"paid-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902765,"nanos":647268000},"sent_before":{"secs":1798902766,"nanos":943153054},"checked_at":{"secs":1798902770,"nanos":766076000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:46.398622","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902766,"nanos":734586000},"sent_before":{"secs":1798902767,"nanos":863873486},"checked_at":{"secs":1798902771,"nanos":648120000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:50.099511","event_id":"delayed-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902769,"nanos":631662000},"sent_before":{"secs":1798902770,"nanos":922009956},"checked_at":{"secs":1798902774,"nanos":709761000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:51.323445","event_id":"parked"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902770,"nanos":766076000},"sent_before":{"secs":1798902772,"nanos":46017076},"checked_at":{"secs":1798902775,"nanos":681484000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1798902775,"nanos":681484000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902764,"nanos":159380000},"end":{"secs":1798902775,"nanos":681484000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1798902775,"nanos":681484000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":10997675840259922017,"outboxes":[],"has_seen_queue":false,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification points', 'e9b9fbf6-b2dd-4644-8c8e-ba32d87b600d', '2027-01-09 15:12:56.034046', 'state {"verification":{"since":{"secs":1798902764,"nanos":3246000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-02 15:12:42.409256","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":3246000},"sent_before":{"secs":1798902764,"nanos":3246000},"checked_at":{"secs":1798902764,"nanos":3246000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-02 15:12:45.370837","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1798902764,"nanos":670134000},"sent_before":{"secs":1798902765,"nanos":873076643},"checked_at":{"secs":1798902775,"nanos":596171000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"lost","had_records":false},{"end":{"value":"2027-01-02 15:12:46.394093","event_id":"paid-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902765,"nanos":584182000},"sent_before":{"secs":1798902766,"nanos":942937668},"checked_at":{"secs":1798902770,"nanos":565290000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-02 15:12:46.398622","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902766,"nanos":587576000},"sent_before":{"secs":1798902767,"nanos":863999525},"checked_at":{"secs":1798902771,"nanos":579029000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-02 15:12:50.099511","event_id":"delayed-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902769,"nanos":555698000},"sent_before":{"secs":1798902770,"nanos":920371080},"checked_at":{"secs":1798902774,"nanos":611027000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-02 15:12:51.323445","event_id":"parked"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1798902770,"nanos":565290000},"sent_before":{"secs":1798902772,"nanos":46624112},"checked_at":{"secs":1798902775,"nanos":596171000},"found":{"matched":0,"failed":1,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1798902775,"nanos":596171000},"is_starting":false,"wasted_rows":102}},"progress":{"snapshots":[],"drained_until":{"secs":1798902768,"nanos":564315000},"possibly_drained_until":null,"newest_created":{"secs":1798902766,"nanos":369582246},"newest_applied":{"secs":1798902766,"nanos":369582246},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-02 15:12:45.370837","event_id":"lost"},"through":{"value":"2027-01-02 15:12:46.394093","event_id":"paid-sent"}},"created_at":{"secs":1798902766,"nanos":369582246},"sent_after":{"secs":1798902765,"nanos":584182000}},{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-02 15:12:46.398622","event_id":"push-sent"},"through":{"value":"2027-01-02 15:12:50.099511","event_id":"delayed-sent"}},"created_at":{"secs":1798895570,"nanos":89983193},"sent_after":{"secs":1798902769,"nanos":555698000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1798902764,"nanos":3246000},"end":{"secs":1798902764,"nanos":670134000}},"no_match_before":{"secs":1798895570,"nanos":89983193}},"routing":17505457587859737865,"checked_at":{"secs":1798902775,"nanos":596171000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":17092117729595370473,"outboxes":["outbox"],"has_seen_queue":true,"missing_queue":null,"has_unmarked_pushes":false,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verifier billing', '0738ead2-f06d-49d5-941b-c0e35613ba3e', '2027-01-02 15:12:58.101534', ''),
    ('verifier mailer', '0738ead2-f06d-49d5-941b-c0e35613ba3e', '2027-01-02 15:12:57.147181', ''),
    ('verifier points', '0738ead2-f06d-49d5-941b-c0e35613ba3e', '2027-01-02 15:12:58.070533', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('consign:purge-cutoff', 'billing:pushed', '1767366761573592', NULL, '2027-01-02 15:12:41.617143'),
    ('consign:released-push', 'push-released', '1798902777656427', NULL, '2027-01-02 15:12:57.665138');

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
    ('bonus', 'bonus-sent', 'bonus-sent', 'content:3dd69545d303c9e12ba8c2494c6857c9e1a26aac0d5f9fe38d78dd86', NULL, '1', '2027-01-02 15:12:43.158707'),
    ('points', 'delayed-sent', 'delayed-sent', 'content:146ee3995652b265b085f32e01ca2386061239044f7769b01f3b3288', NULL, '1', '2027-01-02 15:12:50.259300'),
    ('points', 'paid-sent', 'paid-sent', 'content:f45147f6ceb9bde4fb0a10bff0140d5cad80ea21bfc6047be5d29ecc', NULL, '1', '2027-01-02 15:12:46.634131');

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
  KEY `idx_order` (`status`,`sequence`,`available_at`)
) ENGINE=InnoDB AUTO_INCREMENT=26 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('bonus-sent', '1', NULL, 'bonus-sent', NULL, 'Paid', NULL, '{"name": "bonus-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:12:42.409256', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:12:42.409256', '2027-01-02 15:12:43.130134', NULL, 'relay', NULL, NULL),
    ('delayed-sent', '5', NULL, 'delayed-sent', NULL, 'Paid', NULL, '{"name": "delayed-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:12:50.099511', NULL, NULL, 'confirmed', NULL, '2027-01-02 13:12:50.099511', '2027-01-02 15:12:50.158846', '7200000000', 'relay', NULL, NULL),
    ('lost', '2', NULL, NULL, NULL, 'Paid', NULL, '{"name": "lost", "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2027-01-02 15:12:45.370837', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:12:45.370837', '2027-01-02 15:12:45.560282', NULL, 'relay', NULL, NULL),
    ('mail-1-unavailable', '11', NULL, 'mail-1-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.807997', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.316259', NULL, '0', NULL, NULL, NULL),
    ('mail-10-unavailable', '20', NULL, 'mail-10-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:13:28.926839', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-02 15:12:56.311927', NULL, '0', NULL, NULL, NULL),
    ('mail-11-unavailable', '21', NULL, 'mail-11-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:13:31.441053', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-02 15:12:56.314608', NULL, '0', NULL, NULL, NULL),
    ('mail-12-unavailable', '22', NULL, 'mail-12-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:56.584250', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:56.315141', NULL, '0', NULL, NULL, NULL),
    ('mail-2-unavailable', '12', NULL, 'mail-2-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.964302', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.317534', NULL, '0', NULL, NULL, NULL),
    ('mail-3-unavailable', '13', NULL, 'mail-3-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.926353', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.318224', NULL, '0', NULL, NULL, NULL),
    ('mail-4-unavailable', '14', NULL, 'mail-4-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.926353', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.319252', NULL, '0', NULL, NULL, NULL),
    ('mail-5-unavailable', '15', NULL, 'mail-5-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.926353', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.319753', NULL, '0', NULL, NULL, NULL),
    ('mail-6-unavailable', '16', NULL, 'mail-6-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:55.926353', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-02 15:12:55.320635', NULL, '0', NULL, NULL, NULL),
    ('mail-7-unavailable', '17', NULL, 'mail-7-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:13:26.417477', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-02 15:12:56.293987', NULL, '0', NULL, NULL, NULL),
    ('mail-8-unavailable', '18', NULL, 'mail-8-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:13:02.405456', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-02 15:12:56.298641', NULL, '0', NULL, NULL, NULL),
    ('mail-9-unavailable', '19', NULL, 'mail-9-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:13:21.415067', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-02 15:12:56.309114', NULL, '0', NULL, NULL, NULL),
    ('new', '23', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:12:56.811127', NULL, NULL, NULL, NULL, '2027-01-02 15:12:56.811127', NULL, NULL, NULL, NULL, '................................................'),
    ('order-1', '24', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-1", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:12:58.237494', NULL, NULL, NULL, NULL, '2027-01-02 15:12:58.237494', NULL, NULL, NULL, NULL, '................................................'),
    ('order-2', '25', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-2", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:11:58.240903', NULL, NULL, NULL, NULL, '2027-01-02 15:12:58.240903', NULL, NULL, NULL, NULL, '................................................'),
    ('paid-sent', '3', NULL, 'paid-sent', NULL, 'Paid', NULL, '{"name": "paid-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:12:46.394093', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:12:46.394093', '2027-01-02 15:12:46.578414', NULL, 'relay', NULL, NULL),
    ('parked', '7', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:12:51.323445', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:12:51.323445', '2027-01-02 15:12:51.412726', NULL, 'relay', NULL, NULL),
    ('push-fails', '9', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 16:12:54.217944', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-02 15:12:53.733164', NULL, '0', NULL, NULL, NULL),
    ('push-hangs', '10', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:12:54.502035', NULL, NULL, NULL, NULL, '2027-01-02 15:12:54.502035', NULL, NULL, NULL, NULL, '................................................'),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-02 15:12:52.260946', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-02 15:12:52.260946', NULL, '0', NULL, NULL, NULL),
    ('push-released', '6', NULL, 'push-released', NULL, 'Billed', NULL, '{"name": "push-released", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-02 15:12:57.791287', NULL, NULL, 'requeued', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it', '2025-11-28 15:12:50.548688', NULL, NULL, NULL, NULL, NULL),
    ('push-sent', '4', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-02 15:12:46.398622', NULL, NULL, 'confirmed', NULL, '2027-01-02 15:12:46.398622', '2027-01-02 15:12:46.685948', NULL, 'relay', NULL, NULL);
