-- Written by `cargo xtask dump` with release f1d643ce. Do not edit.
-- Unix time: 1799130250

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
    ('1', 'push-released', 'b909a50c5283bbc0063f0c21bd39aae0', 'relay', '2027-01-05 06:24:07.614052', '2027-01-05 06:24:07.618745', 'dead', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it'),
    ('2', 'push-rejected', '27567b35e7edd2a34470f360d8ecb92b', 'relay', '2027-01-05 06:24:08.191094', '2027-01-05 06:24:08.191935', 'retry', 'the handler failed with status 422'),
    ('3', 'push-rejected', '7a502a0369920ae42ce9551989a271a7', 'relay', '2027-01-05 06:24:08.387063', '2027-01-05 06:24:08.389705', 'dead', 'the handler failed with status 422'),
    ('4', 'push-fails', '93fea6234a485e3b1dc63790f047267c', 'relay', '2027-01-05 06:24:08.652567', '2027-01-05 06:24:08.653422', 'released', 'the handler failed with status 500'),
    ('5', 'mail-3-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.153865', '2027-01-05 06:24:09.158337', 'released', 'the handler failed with status 503'),
    ('6', 'mail-6-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.153865', '2027-01-05 06:24:09.158337', 'released', 'the handler failed with status 503'),
    ('8', 'mail-1-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.173948', '2027-01-05 06:24:09.175284', 'released', 'the handler failed with status 503'),
    ('9', 'mail-2-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.173948', '2027-01-05 06:24:09.175284', 'released', 'the handler failed with status 503'),
    ('10', 'mail-4-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.173948', '2027-01-05 06:24:09.175284', 'released', 'the handler failed with status 503'),
    ('11', 'mail-5-unavailable', 'b74029965f4ff7f21dfe2bf10fab8956', 'relay', '2027-01-05 06:24:09.173948', '2027-01-05 06:24:09.175284', 'released', 'the handler failed with status 503');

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
    ('1', '2027-01-05 06:24:07.187324', 'operator', 'change_confirm', 'points', NULL),
    ('2', '2027-01-05 06:24:09.765226', 'operator', 'event_requeue', 'push-released', NULL);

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
    ('mail-1-unavailable', 'outbox_event', 'mailer', NULL, 'b4cf9cdd0ede33c9887d37e021e4d77f', '2027-01-05 06:24:09.127872', '2027-01-05 06:24:09.138106', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd4a68a110ceca381972c527349688d246d1338a5dfa2ccd8e28d0d9fca3ec84c'),
    ('mail-2-unavailable', 'outbox_event', 'mailer', NULL, '686564fad9800075c9ad480b0341b161', '2027-01-05 06:24:09.128357', '2027-01-05 06:24:09.144423', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '9325002b7ba829685186b1e793ce338713b39b70b2a628e759264a786ea9dca5'),
    ('mail-3-unavailable', 'outbox_event', 'mailer', NULL, '9e282fbf66ffb156a9f3c42708ae7fd2', '2027-01-05 06:24:09.117760', '2027-01-05 06:24:09.129065', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '78fefbd1d1334334e19f9ad64e9d53c737583d1cb3d5e26a877f2ecf0bb2027e'),
    ('mail-4-unavailable', 'outbox_event', 'mailer', NULL, 'a7abaecfd87bf885f90b6095e438b5d9', '2027-01-05 06:24:09.154354', '2027-01-05 06:24:09.158831', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'ffa09660f6fa7ccf19a0088f8fd299a4d8b5e2a266c675f64eb1b9e9d64a3a9e'),
    ('mail-5-unavailable', 'outbox_event', 'mailer', NULL, 'b2d9a5499091015fd519b1fe4b95af00', '2027-01-05 06:24:09.147754', '2027-01-05 06:24:09.158466', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '6b509185d9a6f8975c15b01a7bb6b139fb35f82246134ca7055bcd308b945afe'),
    ('mail-6-unavailable', 'outbox_event', 'mailer', NULL, '84aad0ab4182c548d78a32cc5b0304c2', '2027-01-05 06:24:09.127175', '2027-01-05 06:24:09.134553', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, 'd653d95bc9e5810496464fc984c4e55972c75cd0b083a3f59ef9028cf18975c6'),
    ('push-fails', 'outbox_event', 'billing', NULL, '5ffece68f3adf310053df88ff07c1ee7', '2027-01-05 06:24:08.649757', '2027-01-05 06:24:08.651129', NULL, NULL, NULL, NULL, NULL, NULL, '0', NULL, NULL, '462520986a527cf03ec6279f462dea65e2742f9d6f73a267c2ddee10c7b8ade1');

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
    ('push-rejected', 'outbox_event', 'billing', '2bd7e36d-12b9-882e-b757-83ba04b3ecd2', 'rejected', 'answer', '422', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:24:08.391487', '2027-01-05 06:24:08.391487', 'af4eb8003575d2834ca39966b991a371d196c35414932fd50a7ad7363c9bafa8'),
    ('push-sent', 'outbox_event', 'billing', 'f07561d4-14ec-8d59-a8bb-6bdf3e802184', 'confirmed', 'answer', '200', NULL, NULL, NULL, '0', NULL, NULL, '0', '2027-01-05 06:24:04.532536', '2027-01-05 06:24:04.532536', '1b88ee791827ce6cab6e368735311c51e571c9c75f9afad7b92c919a9ee047b1');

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
    ('10000000', '1440000000', '1799130240000000', '1', '0', '214', '1', '3', '1', '7200435', '3', '0', NULL, NULL),
    ('300000000', '22800000000', '1799130000000000', '1', '0', '214', '1', '3', '1', '7200435', '3', '0', NULL, NULL),
    ('3600000000', '453600000000', '1799128800000000', '1', '0', '214', '1', '3', '1', '7200435', '3', '0', NULL, NULL);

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
    ('1', 'points', '58c19d134d92678063d5ab3d41603c88207cfac7b3889d483fb34d19c114fb2e', 'parked', 'parked', 'Paid', 'points', '{"cloudEvents:id":"parked","cloudEvents:source":"consign/bus","cloudEvents:specversion":"1.0","cloudEvents:subject":"parked","cloudEvents:time":"2027-01-05T06:24:07.758049Z","cloudEvents:type":"Paid","consign-aggregate-id":"parked","tenant":"7"}', '{"name": "parked", "account": "late", "amount": 10}', 'RETRY', 'statement 1 of points changed 0 rows, expected exactly 1', '1', NULL, NULL, '2027-01-05 06:24:52.286792', NULL, NULL, '2027-01-05 06:24:08.008452');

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
    ('outbox_event', '0', '0', 'relay-54cc76d7', '73ca4a5ac39f4e5488578cb9ff7436ed', '2027-01-05 07:24:08.997149');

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
    ('consumers', '39c6767c-adc0-4c7b-843f-d2c64d9c28bd', '2056-12-28 06:24:07.180702', 'state {"consumers":[{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"}],"changes":[{"before":{"name":"bonus","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"after":{"name":"points","marker_table":"consumed_operation","queue":{"broker":"embedded","scope":"queue.db","name":"points"},"events":[],"key":"{event_id}"},"at":{"secs":1799130243,"nanos":188098000},"is_confirmed":true}],"replaced_names":["bonus"],"predecessors":{"points":"bonus"},"outboxes":{"outbox_event":{"name":"outbox","rename":null}}}'),
    ('destinations', '90e0922a-53a1-444d-a44d-179cea128796', '2056-12-28 06:24:02.450630', 'state {"tables":[{"table":"outbox_event","inbox":null,"push_consumers":["billing","mailer"],"targets":[{"kind":"queue","name":"audit","server":"embedded:/srv/shop/queue.db"},{"kind":"queue","name":"points","server":"embedded:/srv/shop/queue.db"},{"kind":"endpoint","path_digest":1098623738,"server":"http://127.0.0.1:45133"}]}]}'),
    ('verification billing', '4cfeb3d5-af19-4a8d-83f1-be9ac68cdbf0', '2027-01-12 06:24:09.078691', 'state {"verification":{"since":{"secs":1799130242,"nanos":965769000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:24:02.424000","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799130242,"nanos":965769000},"sent_before":{"secs":1799130242,"nanos":965769000},"checked_at":{"secs":1799130242,"nanos":965769000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:24:03.416642","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":34979000},"sent_before":{"secs":1799130244,"nanos":22050500},"checked_at":{"secs":1799130247,"nanos":990115000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-05 06:24:04.216040","event_id":"paid-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":985701000},"sent_before":{"secs":1799130245,"nanos":35676899},"checked_at":{"secs":1799130248,"nanos":994835000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-05 06:24:04.216382","event_id":"push-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":1,"sent_after":{"secs":1799130243,"nanos":985701000},"sent_before":{"secs":1799130245,"nanos":35676899},"checked_at":{"secs":1799130247,"nanos":990115000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"push-sent","had_records":false},{"end":{"value":"2027-01-05 06:24:07.758049","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799130246,"nanos":993447000},"sent_before":{"secs":1799130248,"nanos":23984135},"checked_at":{"secs":1799130248,"nanos":994835000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false}],"caught_up_at":{"secs":1799130248,"nanos":994835000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130242,"nanos":965769000},"end":{"secs":1799130248,"nanos":994835000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1799130248,"nanos":994835000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":"consumed_operation has no record of this consumer under the name \\"billing:pushed\\": check that it is running, or set `applied` to the database and table of its records","has_failed":false,"advice":null,"accepted_until":null,"inputs":5685156015113832775,"outboxes":[],"has_seen_queue":true,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":true,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification mailer', '82b66e50-eac3-41e4-9c86-314c5b0b9379', '2027-01-12 06:24:09.079804', 'state {"verification":{"since":{"secs":1799130242,"nanos":967965000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:24:02.424000","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799130242,"nanos":967965000},"sent_before":{"secs":1799130242,"nanos":967965000},"checked_at":{"secs":1799130242,"nanos":967965000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:24:03.416642","event_id":"lost"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":52741000},"sent_before":{"secs":1799130244,"nanos":21750291},"checked_at":{"secs":1799130247,"nanos":991425000},"found":{"matched":0,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-05 06:24:04.216382","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":988797000},"sent_before":{"secs":1799130245,"nanos":35755884},"checked_at":{"secs":1799130248,"nanos":996334000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false},{"end":{"value":"2027-01-05 06:24:07.758049","event_id":"parked"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799130246,"nanos":998409000},"sent_before":{"secs":1799130248,"nanos":24186712},"checked_at":{"secs":1799130248,"nanos":996334000},"found":{"matched":0,"failed":0,"not_needed":2},"had_records":false}],"caught_up_at":{"secs":1799130248,"nanos":996334000},"is_starting":false,"wasted_rows":0}},"progress":{"snapshots":[],"drained_until":null,"possibly_drained_until":null,"newest_created":null,"newest_applied":null,"has_priorities":false},"matched":{},"sentinels":[],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130242,"nanos":967965000},"end":{"secs":1799130248,"nanos":996334000}},"no_match_before":{"secs":18446744073709551615,"nanos":999999999}},"routing":17505457587859737865,"checked_at":{"secs":1799130248,"nanos":996334000},"interval":{"secs":1,"nanos":0},"is_foreign":true,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":10997675840259922017,"outboxes":[],"has_seen_queue":false,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verification points', '7884bd15-48fc-47e5-be40-f13dd2f85d14', '2027-01-12 06:24:09.072999', 'state {"verification":{"since":{"secs":1799130242,"nanos":960014000},"ledgers":{"\\"outbox\\" outbox_event available_at ":{"spans":[{"end":{"value":"2027-01-05 06:24:02.424000","event_id":"bonus-sent"},"state":"Skipped","sent":0,"absent":0,"unmatched":0,"sent_after":{"secs":1799130242,"nanos":960014000},"sent_before":{"secs":1799130242,"nanos":960014000},"checked_at":{"secs":1799130242,"nanos":960014000},"found":{"matched":0,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:24:03.416642","event_id":"lost"},"state":{"Lost":{"is_certain":false}},"sent":1,"absent":1,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":16762000},"sent_before":{"secs":1799130244,"nanos":21772897},"checked_at":{"secs":1799130248,"nanos":991578000},"found":{"matched":0,"failed":0,"not_needed":0},"first_open":"lost","had_records":false},{"end":{"value":"2027-01-05 06:24:04.216382","event_id":"push-sent"},"state":{"Complete":{"recounts":2,"has_unsent":false}},"sent":2,"absent":0,"unmatched":0,"sent_after":{"secs":1799130243,"nanos":984233000},"sent_before":{"secs":1799130245,"nanos":34858337},"checked_at":{"secs":1799130248,"nanos":991578000},"found":{"matched":1,"failed":0,"not_needed":1},"had_records":false},{"end":{"value":"2027-01-05 06:24:07.260551","event_id":"delayed-sent"},"state":{"Complete":{"recounts":1,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130246,"nanos":990687000},"sent_before":{"secs":1799130248,"nanos":23818357},"checked_at":{"secs":1799130248,"nanos":991578000},"found":{"matched":1,"failed":0,"not_needed":0},"had_records":false},{"end":{"value":"2027-01-05 06:24:07.758049","event_id":"parked"},"state":{"Complete":{"recounts":0,"has_unsent":false}},"sent":1,"absent":0,"unmatched":0,"sent_after":{"secs":1799130246,"nanos":990687000},"sent_before":{"secs":1799130248,"nanos":23818357},"checked_at":{"secs":1799130248,"nanos":991578000},"found":{"matched":0,"failed":1,"not_needed":0},"had_records":false}],"caught_up_at":{"secs":1799130248,"nanos":991578000},"is_starting":false,"wasted_rows":51}},"progress":{"snapshots":[],"drained_until":{"secs":1799130248,"nanos":991578000},"possibly_drained_until":null,"newest_created":{"secs":1799130244,"nanos":213087844},"newest_applied":{"secs":1799130244,"nanos":213087844},"has_priorities":false},"matched":{},"sentinels":[{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-05 06:24:03.416642","event_id":"lost"},"through":{"value":"2027-01-05 06:24:04.216040","event_id":"paid-sent"}},"created_at":{"secs":1799130244,"nanos":213087844},"sent_after":{"secs":1799130243,"nanos":984233000}},{"outbox":"\\"outbox\\" outbox_event available_at ","range":{"after":{"value":"2027-01-05 06:24:04.216382","event_id":"push-sent"},"through":{"value":"2027-01-05 06:24:07.260551","event_id":"delayed-sent"}},"created_at":{"secs":1799123047,"nanos":259540781},"sent_after":{"secs":1799130246,"nanos":990687000}}],"closed":{"dropped":0,"accepted":0,"matched":{},"until":null},"ever_verified":{"start":{"secs":1799130242,"nanos":960014000},"end":{"secs":1799130243,"nanos":16762000}},"no_match_before":{"secs":1799123047,"nanos":259540781}},"routing":17505457587859737865,"checked_at":{"secs":1799130248,"nanos":991578000},"interval":{"secs":1,"nanos":0},"is_foreign":false,"awaits_queue":false,"problem":null,"has_failed":false,"advice":null,"accepted_until":null,"inputs":17092117729595370473,"outboxes":["outbox"],"has_seen_queue":true,"is_paused":false,"processing_time":{"secs":0,"nanos":0},"missing_queue":null,"has_unmarked_pushes":false,"needed_index":null,"baselines":{},"baseline_routing":17505457587859737865}'),
    ('verifier billing', 'bdfc9d03-d106-433d-83eb-e00c467cfc9b', '2027-01-05 06:24:10.492492', ''),
    ('verifier mailer', 'bdfc9d03-d106-433d-83eb-e00c467cfc9b', '2027-01-05 06:24:10.495839', ''),
    ('verifier points', 'bdfc9d03-d106-433d-83eb-e00c467cfc9b', '2027-01-05 06:24:10.490782', '');

CREATE TABLE `consign_progress` (
  `consumer_name` varchar(128) COLLATE utf8mb4_0900_bin NOT NULL,
  `aggregate` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `version` bigint DEFAULT NULL,
  `state` varchar(64) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `updated_at` datetime(6) NOT NULL,
  PRIMARY KEY (`consumer_name`,`aggregate`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO consign_progress (`consumer_name`, `aggregate`, `version`, `state`, `updated_at`) VALUES
    ('consign:purge-cutoff', 'billing:pushed', '1767594241957724', NULL, '2027-01-05 06:24:01.965697'),
    ('consign:released-push', 'push-released', '1799130249752966', NULL, '2027-01-05 06:24:09.753190');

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
    ('bonus', 'bonus-sent', 'bonus-sent', 'content:3dd69545d303c9e12ba8c2494c6857c9e1a26aac0d5f9fe38d78dd86', NULL, '1', '2027-01-05 06:24:02.613619'),
    ('points', 'delayed-sent', 'delayed-sent', 'content:146ee3995652b265b085f32e01ca2386061239044f7769b01f3b3288', NULL, '1', '2027-01-05 06:24:07.413770'),
    ('points', 'paid-sent', 'paid-sent', 'content:f45147f6ceb9bde4fb0a10bff0140d5cad80ea21bfc6047be5d29ecc', NULL, '1', '2027-01-05 06:24:04.288914');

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
    ('bonus-sent', '1', NULL, 'bonus-sent', NULL, 'Paid', NULL, '{"name": "bonus-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:24:02.424000', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:24:02.424000', '2027-01-05 06:24:02.585709', NULL, 'relay', NULL, NULL),
    ('delayed-sent', '5', NULL, 'delayed-sent', NULL, 'Paid', NULL, '{"name": "delayed-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:24:07.260551', NULL, NULL, 'confirmed', NULL, '2027-01-05 04:24:07.260551', '2027-01-05 06:24:07.334741', '7200000000', 'relay', NULL, NULL),
    ('lost', '2', NULL, NULL, NULL, 'Paid', NULL, '{"name": "lost", "account": "open"}', NULL, NULL, NULL, 'SENT', '1', '2027-01-05 06:24:03.416642', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:24:03.416642', '2027-01-05 06:24:03.506379', NULL, 'relay', NULL, NULL),
    ('mail-1-unavailable', '11', NULL, 'mail-1-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-1-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.275772', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049134', NULL, '0', NULL, NULL, NULL),
    ('mail-10-unavailable', '20', NULL, 'mail-10-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-10-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:41.899543', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.330535', NULL, '0', NULL, NULL, NULL),
    ('mail-11-unavailable', '21', NULL, 'mail-11-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-11-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:44.399543', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.330616', NULL, '0', NULL, NULL, NULL),
    ('mail-12-unavailable', '22', NULL, 'mail-12-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-12-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:09.721129', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.330694', NULL, '0', NULL, NULL, NULL),
    ('mail-2-unavailable', '12', NULL, 'mail-2-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-2-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.275772', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049517', NULL, '0', NULL, NULL, NULL),
    ('mail-3-unavailable', '13', NULL, 'mail-3-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-3-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.259777', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049590', NULL, '0', NULL, NULL, NULL),
    ('mail-4-unavailable', '14', NULL, 'mail-4-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-4-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.275772', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049636', NULL, '0', NULL, NULL, NULL),
    ('mail-5-unavailable', '15', NULL, 'mail-5-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-5-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.275772', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049748', NULL, '0', NULL, NULL, NULL),
    ('mail-6-unavailable', '16', NULL, 'mail-6-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-6-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:09.259777', NULL, NULL, 'released', 'the handler failed with status 503', '2027-01-05 06:24:09.049794', NULL, '0', NULL, NULL, NULL),
    ('mail-7-unavailable', '17', NULL, 'mail-7-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-7-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:36.899543', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.329879', NULL, '0', NULL, NULL, NULL),
    ('mail-8-unavailable', '18', NULL, 'mail-8-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-8-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:44.399543', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.330319', NULL, '0', NULL, NULL, NULL),
    ('mail-9-unavailable', '19', NULL, 'mail-9-unavailable', NULL, 'Mailed', NULL, '{"name": "mail-9-unavailable", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:31.899543', NULL, NULL, 'released', 'the destination is unavailable: the handler failed with status 503 (waits for a successful call to mailer)', '2027-01-05 06:24:09.330446', NULL, '0', NULL, NULL, NULL),
    ('new', '23', NULL, 'new', NULL, 'Paid', NULL, '{"name": "new", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:09.634426', NULL, NULL, NULL, NULL, '2027-01-05 06:24:09.634426', NULL, NULL, NULL, NULL, '................................................'),
    ('order-1', '24', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-1", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:09.838333', NULL, NULL, NULL, NULL, '2027-01-05 06:24:09.838333', NULL, NULL, NULL, NULL, '................................................'),
    ('order-2', '25', NULL, 'a', NULL, 'Paid', NULL, '{"name": "order-2", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:23:09.838726', NULL, NULL, NULL, NULL, '2027-01-05 06:24:09.838726', NULL, NULL, NULL, NULL, '................................................'),
    ('paid-sent', '3', NULL, 'paid-sent', NULL, 'Paid', NULL, '{"name": "paid-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:24:04.216040', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:24:04.216040', '2027-01-05 06:24:04.287815', NULL, 'relay', NULL, NULL),
    ('parked', '7', NULL, 'parked', NULL, 'Paid', NULL, '{"name": "parked", "account": "late", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:24:07.758049', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:24:07.758049', '2027-01-05 06:24:07.866818', NULL, 'relay', NULL, NULL),
    ('push-fails', '9', NULL, 'push-fails', NULL, 'Billed', NULL, '{"name": "push-fails", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 07:24:08.753998', NULL, NULL, 'released', 'the handler failed with status 500', '2027-01-05 06:24:08.550036', NULL, '0', NULL, NULL, NULL),
    ('push-hangs', '10', NULL, 'push-hangs', NULL, 'Billed', NULL, '{"name": "push-hangs", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:08.766396', NULL, NULL, NULL, NULL, '2027-01-05 06:24:08.766396', NULL, NULL, NULL, NULL, '................................................'),
    ('push-rejected', '8', NULL, 'push-rejected', NULL, 'Billed', NULL, '{"name": "push-rejected", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'DEAD', '2', '2027-01-05 06:24:08.125829', NULL, NULL, 'dead', 'the handler failed with status 422', '2027-01-05 06:24:08.125829', NULL, '0', NULL, NULL, NULL),
    ('push-released', '6', NULL, 'push-released', NULL, 'Billed', NULL, '{"name": "push-released", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'NEW', '0', '2027-01-05 06:24:09.764536', NULL, NULL, 'requeued', 'the event is older than the cut-off of a marker purge, so it may have been applied before: run `consign dead discard` if it was, or `consign dead requeue --force` to apply it', '2025-12-01 06:24:07.506230', NULL, NULL, NULL, NULL, NULL),
    ('push-sent', '4', NULL, 'push-sent', NULL, 'Billed', NULL, '{"name": "push-sent", "account": "open", "amount": 10}', '{"tenant": "7"}', NULL, NULL, 'SENT', '1', '2027-01-05 06:24:04.216382', NULL, NULL, 'confirmed', NULL, '2027-01-05 06:24:04.216382', '2027-01-05 06:24:04.529195', NULL, 'relay', NULL, NULL);
