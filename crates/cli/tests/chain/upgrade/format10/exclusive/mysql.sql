-- Written by `cargo xtask dump` with release 2f786a44. Do not edit.
-- Unix time: 1799474842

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
) ENGINE=InnoDB AUTO_INCREMENT=12 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_attempt (`attempt_id`, `event_id`, `lease_token`, `relay`, `started_at`, `recorded_at`, `outcome`, `detail`) VALUES
    ('1', 'push-released', 'cbacfced43f2b3454d83174b4772cf1b', 'relay', '2027-01-09 06:07:18.117315', '2027-01-09 06:07:18.148667', 'dead', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it'),
    ('2', 'push-rejected', '5edd57f95a897ae6cbbe2715edbdd842', 'relay', '2027-01-09 06:07:19.122782', '2027-01-09 06:07:19.130733', 'retry', 'the handler failed with status 422'),
    ('3', 'push-rejected', '2cfd7913b6f8f4be81932376bd5f542a', 'relay', '2027-01-09 06:07:19.785859', '2027-01-09 06:07:19.792580', 'dead', 'the handler failed with status 422'),
    ('4', 'push-fails', 'fca390e34106622a3d200fb78a5d5edb', 'relay', '2027-01-09 06:07:20.097823', '2027-01-09 06:07:20.114756', 'retry', 'the handler failed with status 500 (waits for a successful call to billing)'),
    ('5', 'mail-1-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:20.998126', '2027-01-09 06:07:21.000241', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('6', 'mail-5-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:20.998126', '2027-01-09 06:07:21.000241', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('7', 'mail-6-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:20.998126', '2027-01-09 06:07:21.000241', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('8', 'mail-2-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:21.005355', '2027-01-09 06:07:21.010879', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('9', 'mail-3-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:21.005355', '2027-01-09 06:07:21.010879', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)'),
    ('11', 'mail-4-unavailable', '6c547c756fd92047f25c34b83924a9a4', 'relay', '2027-01-09 06:07:21.029947', '2027-01-09 06:07:21.046363', 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)');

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
    ('1', '2027-01-09 06:07:13.224928', 'operator', 'change_confirm', 'points', NULL),
    ('2', '2027-01-09 06:07:21.717597', 'operator', 'event_requeue', 'push-released', NULL);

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
    ('mail-1-unavailable', 'outbox_event', 'mailer', NULL, 'f8bfec1f4629dcb1d1ed62f46ef71b8b', '2027-01-09 06:07:20.971647', '2027-01-09 06:07:20.980064', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd4a68a110ceca381972c527349688d246d1338a5dfa2ccd8e28d0d9fca3ec84c'),
    ('mail-2-unavailable', 'outbox_event', 'mailer', NULL, '47382e502a31b811f3f68e63c8feb8c7', '2027-01-09 06:07:20.963031', '2027-01-09 06:07:20.984945', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9325002b7ba829685186b1e793ce338713b39b70b2a628e759264a786ea9dca5'),
    ('mail-3-unavailable', 'outbox_event', 'mailer', NULL, '4badbd63425c0ab089d1f20b47c6ed37', '2027-01-09 06:07:20.970496', '2027-01-09 06:07:20.978134', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '78fefbd1d1334334e19f9ad64e9d53c737583d1cb3d5e26a877f2ecf0bb2027e'),
    ('mail-4-unavailable', 'outbox_event', 'mailer', NULL, '98df2077f486a85b7dc297ba8e78e9ac', '2027-01-09 06:07:21.002409', '2027-01-09 06:07:21.011604', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'ffa09660f6fa7ccf19a0088f8fd299a4d8b5e2a266c675f64eb1b9e9d64a3a9e'),
    ('mail-5-unavailable', 'outbox_event', 'mailer', NULL, '962a2b4ecef27f3d62344ccbafb9f821', '2027-01-09 06:07:20.963977', '2027-01-09 06:07:20.974250', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '6b509185d9a6f8975c15b01a7bb6b139fb35f82246134ca7055bcd308b945afe'),
    ('mail-6-unavailable', 'outbox_event', 'mailer', NULL, '3c574ec70c6d3fdf0dd0c6ee3637b7ad', '2027-01-09 06:07:20.973242', '2027-01-09 06:07:20.983005', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd653d95bc9e5810496464fc984c4e55972c75cd0b083a3f59ef9028cf18975c6'),
    ('mail-8-unavailable', 'outbox_event', 'mailer', NULL, '41191148edb874ba7b7edfddb66822c7', '2027-01-09 06:07:21.324717', '2027-01-09 06:17:21.303740', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'acd9c74cab84323fbcdb407002d0f42d1511de1b73b5effe7c40b3d2e005d6c3'),
    ('push-fails', 'outbox_event', 'billing', NULL, '9e18e3e56575e38ae5bb9e0451c828bd', '2027-01-09 06:07:20.068677', '2027-01-09 06:07:20.089915', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '462520986a527cf03ec6279f462dea65e2742f9d6f73a267c2ddee10c7b8ade1');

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
    ('push-rejected', 'outbox_event', 'billing', '2bd7e36d-12b9-882e-b757-83ba04b3ecd2', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:07:19.802002', '2027-01-09 06:07:19.802002', 'af4eb8003575d2834ca39966b991a371d196c35414932fd50a7ad7363c9bafa8'),
    ('push-sent', 'outbox_event', 'billing', 'f07561d4-14ec-8d59-a8bb-6bdf3e802184', 'confirmed', 'answer', '204', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-09 06:07:15.364620', '2027-01-09 06:07:15.364620', '1b88ee791827ce6cab6e368735311c51e571c9c75f9afad7b92c919a9ee047b1');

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
    ('10000000', '430000000', '1799474830000000', '1', '0', '1196', '1', '2', '0', '1484', '2', '0', NULL, NULL),
    ('10000000', '440000000', '1799474840000000', '0', '0', '0', '0', '2', '1', '7200795', '2', '0', NULL, NULL),
    ('300000000', '21900000000', '1799474700000000', '1', '0', '1196', '1', '4', '1', '7202279', '4', '0', NULL, NULL),
    ('3600000000', '194400000000', '1799474400000000', '1', '0', '1196', '1', '4', '1', '7202279', '4', '0', NULL, NULL);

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
    ('1', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-09T06:07:18.560930Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', 'parked', NULL, '2027-01-09 06:07:49.226954', NULL, NULL, '2027-01-09 06:07:18.808091');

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
    ('outbox_event', '0', '0', 'relay-088c5400', '0d29087be722470180bc33ab30228a47', '2027-01-09 07:07:21.253205');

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
    ('consumers', 'cab1ead6-455d-4478-8dcf-2cae1fc577bd', '2057-01-01 06:07:13.660763', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}","has_push_to":false}],"changes":[{"before":{"name":"bonus","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}","has_push_to":false},"after":{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}","has_push_to":false},"at":{"secs":1799474833,"nanos":611330000},"is_confirmed":true}],"replaced_names":["bonus"],"predecessors":{"points":"bonus"},"outboxes":{"outbox_event":{"name":"outbox","rename":null}}}'),
    ('destinations', '5f806333-325d-4ae8-b8bf-a3fa8b95947f', '2057-01-01 06:07:10.525466', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:35731"}]}]}'),
    ('verification billing', '4766a532-28a6-41ed-9201-855871a6c7b6', '2027-04-09 06:07:20.656122', 'state {"verification":{"since":{"secs":1799474832,"nanos":54904000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:07:09.949849","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799474832,"nanos":54904000},"sent_before":{"secs":1799474832,"nanos":54904000},"checked_at":{"secs":1799474832,"nanos":54904000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.076231","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799474832,"nanos":470823000},"sent_before":{"secs":1799474834,"nanos":384300283},"checked_at":{"secs":1799474838,"nanos":178390000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.727980","event_id":"paid-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474834,"nanos":145868000},"sent_before":{"secs":1799474835,"nanos":585560593},"checked_at":{"secs":1799474839,"nanos":214692000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.734844","event_id":"push-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":1,"sent_after":{"secs":1799474834,"nanos":145868000},"sent_before":{"secs":1799474835,"nanos":585560593},"checked_at":{"secs":1799474838,"nanos":178390000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"push-sent","had_records":false},{"end":{"value":"2027-01-09 06:07:17.578879","event_id":"delayed-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474837,"nanos":164080000},"sent_before":{"secs":1799474838,"nanos":483082956},"checked_at":{"secs":1799474839,"nanos":214692000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-09 06:07:18.560930","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474838,"nanos":178390000},"sent_before":{"secs":1799474839,"nanos":571479077},"checked_at":{"secs":1799474840,"nanos":180777000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474840,"nanos":180777000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474832,"nanos":54904000},"end":{"secs":1799474840,"nanos":180777000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1799474840,"nanos":180777000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":"consumed_operation has no record of this consumer under the name \\"billing:pushed\\": check that it is running, or set `applied` to the database and table of its records","has_failed":false,"advice":null,"accepted_until":null,"inputs":5685156015113832775,"outboxes":[],"has_seen_queue":true,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":true,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification mailer', 'fab4c665-0698-439a-8ff9-2b4d24e06d28', '2027-04-09 06:07:20.658554', 'state {"verification":{"since":{"secs":1799474832,"nanos":74018000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:07:09.949849","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799474832,"nanos":74018000},"sent_before":{"secs":1799474832,"nanos":74018000},"checked_at":{"secs":1799474832,"nanos":74018000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.076231","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799474832,"nanos":491138000},"sent_before":{"secs":1799474834,"nanos":385191373},"checked_at":{"secs":1799474838,"nanos":229074000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.734844","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799474834,"nanos":150175000},"sent_before":{"secs":1799474835,"nanos":585816144},"checked_at":{"secs":1799474839,"nanos":228671000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false},{"end":{"value":"2027-01-09 06:07:17.578879","event_id":"delayed-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474837,"nanos":174792000},"sent_before":{"secs":1799474838,"nanos":489587219},"checked_at":{"secs":1799474839,"nanos":228671000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-09 06:07:18.560930","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474838,"nanos":229074000},"sent_before":{"secs":1799474839,"nanos":572582133},"checked_at":{"secs":1799474840,"nanos":194980000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false}],"caught_up_at":{"secs":1799474840,"nanos":194980000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474832,"nanos":74018000},"end":{"secs":1799474840,"nanos":194980000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1799474840,"nanos":194980000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":10997675840259922017,"outboxes":[],"has_seen_queue":false,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification points', 'a3d08415-b638-4c68-88a0-1d984ac57ab8', '2027-04-09 06:07:20.650410', 'state {"verification":{"since":{"secs":1799474832,"nanos":43946000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-09 06:07:09.949849","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799474832,"nanos":43946000},"sent_before":{"secs":1799474832,"nanos":43946000},"checked_at":{"secs":1799474832,"nanos":43946000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:07:13.517876","event_id":"points-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474833,"nanos":135730000},"sent_before":{"secs":1799474834,"nanos":382762166},"checked_at":{"secs":1799474838,"nanos":158557000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:07:14.076231","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799474833,"nanos":135730000},"sent_before":{"secs":1799474834,"nanos":382762166},"checked_at":{"secs":1799474840,"nanos":156826000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"lost","had_records":false},{"end":{"value":"2027-01-09 06:07:14.734844","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799474834,"nanos":134677000},"sent_before":{"secs":1799474835,"nanos":584990344},"checked_at":{"secs":1799474839,"nanos":174166000},"found":{"matched":1,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-09 06:07:17.578879","event_id":"delayed-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474837,"nanos":145744000},"sent_before":{"secs":1799474838,"nanos":489535725},"checked_at":{"secs":1799474839,"nanos":174166000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-09 06:07:18.560930","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799474838,"nanos":158557000},"sent_before":{"secs":1799474839,"nanos":562557111},"checked_at":{"secs":1799474840,"nanos":156826000},"found":{"matched":0,"failed":1,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1799474840,"nanos":156826000},"is_starting":false,"wasted_rows":51}},"progress":{"snapshots":[],"drained_until":{"secs":1799474837,"nanos":145744000},"possibly_drained_until":null,"newest_created":{"secs":1799474834,"nanos":706376123},"newest_applied":{"secs":1799474834,"nanos":706376123},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-09 06:07:09.949849","event_id":"bonus-sent"},"through":{"value":"2027-01-09 06:07:13.517876","event_id":"points-sent"}},"created_at":{"secs":1799474833,"nanos":506704172},"sent_after":{"secs":1799474833,"nanos":135730000}},{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-09 06:07:14.076231","event_id":"lost"},"through":{"value":"2027-01-09 06:07:14.727980","event_id":"paid-sent"}},"created_at":{"secs":1799474834,"nanos":706376123},"sent_after":{"secs":1799474834,"nanos":134677000}},{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-09 06:07:14.734844","event_id":"push-sent"},"through":{"value":"2027-01-09 06:07:17.578879","event_id":"delayed-sent"}},"created_at":{"secs":1799467637,"nanos":563563221},"sent_after":{"secs":1799474837,"nanos":145744000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799474832,"nanos":43946000},"end":{"secs":1799474833,"nanos":135730000}},"no_match_before":{"secs":1799467637,"nanos":563563221}},"routing":17505457587859737865,"checked_at":{"secs":1799474840,"nanos":156826000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":17092117729595370473,"outboxes":["outbox"],"has_seen_queue":true,"is_paused":false,"is_queue_empty":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verifier billing', '85a7b1d0-59da-45ba-a80b-526507d7439b', '2027-01-09 06:07:22.667940', ''),
    ('verifier mailer', '85a7b1d0-59da-45ba-a80b-526507d7439b', '2027-01-09 06:07:22.686438', ''),
    ('verifier points', '85a7b1d0-59da-45ba-a80b-526507d7439b', '2027-01-09 06:07:22.653555', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('consign:purge-cutoff', 'billing:pushed', '1767938829297237', NULL, '2027-01-09 06:07:09.342412'),
    ('consign:released-push', 'push-released', '1799474841679088', NULL, '2027-01-09 06:07:21.679801');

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
    ('bonus', 'bonus-sent', 'bonus-sent', 'content:3dd69545d303c9e12ba8c2494c6857c9e1a26aac0d5f9fe38d78dd86', NULL, '1', '2027-01-09 06:07:11.131396'),
    ('points', 'delayed-sent', 'delayed-sent', 'content:146ee3995652b265b085f32e01ca2386061239044f7769b01f3b3288', NULL, '1', '2027-01-09 06:07:17.694026'),
    ('points', 'paid-sent', 'paid-sent', 'content:f45147f6ceb9bde4fb0a10bff0140d5cad80ea21bfc6047be5d29ecc', NULL, '1', '2027-01-09 06:07:15.298530'),
    ('points', 'points-sent', 'points-sent', 'content:68a7293ed338594a1c6a2ee52a81e705059b2d11c54740ebb482b312', NULL, '1', '2027-01-09 06:07:13.765394');

CREATE TABLE `effect` (
  `name` varchar(40) COLLATE utf8mb4_0900_bin NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO effect (`name`) VALUES
    ('bonus-sent'),
    ('points-sent'),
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
) ENGINE=InnoDB AUTO_INCREMENT=27 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO outbox_event (`event_id`, `sequence`, `aggregate_type`, `aggregate_id`, `aggregate_version`, `event_type`, `business_key`, `payload`, `headers`, `destination`, `route_key`, `status`, `attempts`, `available_at`, `lease_token`, `locked_until`, `last_outcome`, `last_error`, `created_at`, `sent_at`, `consign_delay`, `consign_sent_by`, `consign_claimed_at`, `consign_room`) VALUES
    ('bonus-sent', '1', NULL, 'bonus-sent', NULL, 'Paid', NULL, '{"name": "bonus-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:09.949849', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:09.949849', '2027-01-09 06:07:11.025550', NULL, 'relay', NULL, NULL),
    ('delayed-sent', '6', NULL, 'delayed-sent', NULL, 'Paid', NULL, '{"name": "delayed-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:17.578879', NULL, NULL, 'confirmed', NULL, '2027-01-09 04:07:17.578879', '2027-01-09 06:07:17.624663', '7200000000', 'relay', NULL, NULL),
    ('lost', '3', NULL, NULL, NULL, 'Paid', NULL, '{"name": "lost", "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2027-01-09 06:07:14.076231', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:14.076231', '2027-01-09 06:07:14.109546', NULL, 'relay', NULL, NULL),
    ('mail-1-unavailable', '12', NULL, 'mail-1-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.101145', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.852665', NULL, '0', NULL, NULL, NULL),
    ('mail-10-unavailable', '21', NULL, 'mail-10-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.158636', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.158636', NULL, NULL, NULL, NULL, '................................................'),
    ('mail-11-unavailable', '22', NULL, 'mail-11-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.158731', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.158731', NULL, NULL, NULL, NULL, '................................................'),
    ('mail-12-unavailable', '23', NULL, 'mail-12-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.158816', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.158816', NULL, NULL, NULL, NULL, '................................................'),
    ('mail-2-unavailable', '13', NULL, 'mail-2-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.118284', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.853128', NULL, '0', NULL, NULL, NULL),
    ('mail-3-unavailable', '14', NULL, 'mail-3-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.118284', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.853229', NULL, '0', NULL, NULL, NULL),
    ('mail-4-unavailable', '15', NULL, 'mail-4-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.148318', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.853291', NULL, '0', NULL, NULL, NULL),
    ('mail-5-unavailable', '16', NULL, 'mail-5-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.101145', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.853343', NULL, '0', NULL, NULL, NULL),
    ('mail-6-unavailable', '17', NULL, 'mail-6-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:21.101145', NULL, NULL, 'retry', 'the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-09 06:07:20.853395', NULL, '0', NULL, NULL, NULL),
    ('mail-7-unavailable', '18', NULL, 'mail-7-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.157368', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.157368', NULL, NULL, NULL, NULL, '................................................'),
    ('mail-8-unavailable', '19', NULL, 'mail-8-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.158320', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.158320', NULL, NULL, NULL, NULL, '................................................'),
    ('mail-9-unavailable', '20', NULL, 'mail-9-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.158508', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.158508', NULL, NULL, NULL, NULL, '................................................'),
    ('new', '24', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.420845', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.420845', NULL, NULL, NULL, NULL, '................................................'),
    ('order-1', '25', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-1", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.852502', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.852502', NULL, NULL, NULL, NULL, '................................................'),
    ('order-2', '26', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-2", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:06:21.854018', NULL, NULL, NULL, NULL, '2027-01-09 06:07:21.854018', NULL, NULL, NULL, NULL, '................................................'),
    ('paid-sent', '4', NULL, 'paid-sent', NULL, 'Paid', NULL, '{"name": "paid-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:14.727980', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:14.727980', '2027-01-09 06:07:14.998998', NULL, 'relay', NULL, NULL),
    ('parked', '8', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:18.560930', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:18.560930', '2027-01-09 06:07:18.623472', NULL, 'relay', NULL, NULL),
    ('points-sent', '2', NULL, 'points-sent', NULL, 'Paid', NULL, '{"name": "points-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:13.517876', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:13.517876', '2027-01-09 06:07:13.619468', NULL, 'relay', NULL, NULL),
    ('push-fails', '10', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '1', '2027-01-09 07:07:20.217714', NULL, NULL, 'retry', 'the handler failed with status 500 (waits for a successful call to billing)', '2027-01-09 06:07:20.024358', NULL, '0', NULL, NULL, NULL),
    ('push-hangs', '11', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:20.288805', NULL, NULL, NULL, NULL, '2027-01-09 06:07:20.288805', NULL, NULL, NULL, NULL, '................................................'),
    ('push-rejected', '9', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-09 06:07:19.025190', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-09 06:07:19.025190', NULL, '0', NULL, NULL, NULL),
    ('push-released', '7', NULL, 'push-released', NULL, 'Billed', NULL, '{"name": "push-released", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-09 06:07:21.716265', NULL, NULL, 'requeued', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it', '2025-12-05 06:07:17.990236', NULL, NULL, NULL, NULL, NULL),
    ('push-sent', '5', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-09 06:07:14.734844', NULL, NULL, 'confirmed', NULL, '2027-01-09 06:07:14.734844', '2027-01-09 06:07:15.230544', NULL, 'relay', NULL, NULL);
