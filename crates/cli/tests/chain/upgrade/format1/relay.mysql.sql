-- What a relay of version 7f92bc3 runs on a table with all columns: it claims a row, and marks it SENT under its token.
SELECT /*+ INDEX(due `idx_pending`) */ due.`event_id` AS event_id,
    CAST(LEAST(COALESCE(due.`attempts`, 0) + 1, 2147483647) AS SIGNED) AS attempts,
    COALESCE(due.`last_outcome` = 'swept', 0) AS swept
    , DATE_FORMAT(due.`available_at`, '%Y-%m-%d %H:%i:%s.%f') AS place
    , (SELECT MAX(OCTET_LENGTH(measured.`payload`)) FROM `outbox_event` AS measured
        WHERE measured.`event_id` = due.`event_id`) AS payload_bytes
FROM `outbox_event` AS due
WHERE due.`status` = 'NEW'
    AND due.`available_at` <= NOW(6)
ORDER BY due.`available_at`, due.`event_id`
LIMIT ?
FOR UPDATE SKIP LOCKED;

UPDATE `outbox_event`
SET `status` = 'SENDING',
    `lease_token` = ?,
    `locked_until` = NOW(6) + INTERVAL ? MICROSECOND,
    `attempts` = LEAST(COALESCE(`attempts`, 0) + 1, 2147483647)
WHERE `event_id` IN (?)
    AND `status` = 'NEW';

INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail
    , started_at
)
SELECT LEFT(`event_id`, 255), `lease_token`, ?, NOW(6), ?, ?
    , `locked_until` - INTERVAL ? MICROSECOND
FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;

UPDATE `outbox_event`
SET `status` = 'SENT',
    `lease_token` = NULL,
    `locked_until` = NULL
    , `sent_at` = NOW(6)
    , `last_outcome` = 'confirmed'
    , `last_error` = NULL
WHERE `event_id` IN (?)
    AND `status` = 'SENDING'
    AND `lease_token` = ?;
