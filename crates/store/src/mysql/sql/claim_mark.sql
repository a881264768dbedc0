-- Purpose: gives the rows just read to this claim: SENDING under its token, the lease counted from the database's clock.
-- Locks: rows by primary key ascending; they are locked already.
-- Index: primary key.
-- Guards: `status` = 'NEW', and the caller compares the affected rows with the ids: a difference rolls back.
--   The attempts stop at the column's maximum, so that no counter can make a row unclaimable.
--   With `unclaimed` an owner has only read the rows: they must be NEW and have their checksums of then (claim_select.sql).
-- Why: a date with ON UPDATE stays as it is only when the statement assigns it (MySQL manual, Automatic Initialization and
--   Updating for TIMESTAMP and DATETIME). So every UPDATE of the outbox has a `keep_` line for each date that it does not set.
UPDATE `outbox_event`
SET `status` = 'SENDING',
-- ? room: consign_room = NULL,
    `lease_token` = ?,
    `locked_until` = NOW(6) + INTERVAL ? MICROSECOND,
    `attempts` = LEAST(COALESCE(`attempts`, 0) + 1, 2147483647)
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
-- ? keep_sent_at: , `sent_at` = `sent_at`
WHERE `event_id` IN (?)
    AND `status` = 'NEW'
-- ? unclaimed: AND CRC32(`event_id`) + CRC32(CONCAT_WS(' ', `available_at`, `attempts`, `created_at`))
-- ? unclaimed business_key:     + 2 * COALESCE(CRC32(`business_key`), 1)
-- ? unclaimed destination:     + 3 * COALESCE(CRC32(`destination`), 1)
-- ? unclaimed route_key:     + 5 * COALESCE(CRC32(`route_key`), 1)
-- ? unclaimed headers:     + 7 * COALESCE(CRC32(`headers`), 1)
-- ? unclaimed aggregate_type:     + 11 * COALESCE(CRC32(`aggregate_type`), 1)
-- ? unclaimed aggregate_version:     + 13 * COALESCE(CRC32(`aggregate_version`), 1)
-- ? unclaimed:     + 17 * COALESCE(CRC32(`aggregate_id`), 1)
-- ? unclaimed:     + 19 * COALESCE(CRC32(`event_type`), 1) + 23 * COALESCE(CRC32(`payload`), 1) IN (?)
;
