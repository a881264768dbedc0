-- Purpose: gives the rows just read to this claim: SENDING under its token, the lease counted from the database's clock.
-- Locks: rows by primary key ascending; they are locked already.
-- Index: primary key.
-- Guards: `status` = 'NEW', and the caller compares the affected rows with the ids: a difference rolls back.
--   The attempts stop at the column's maximum, so that no counter can make a row unclaimable.
--   With `unclaimed` an owner has only read the rows: they must be NEW and have their checksums of then (claim_select.sql).
UPDATE `outbox_event`
SET `status` = 'SENDING',
-- ? room: consign_room = NULL,
    `lease_token` = ?,
    `locked_until` = NOW(6) + INTERVAL ? MICROSECOND,
    `attempts` = LEAST(COALESCE(`attempts`, 0) + 1, 2147483647)
WHERE `event_id` IN (?)
    AND `status` = 'NEW'
-- ? unclaimed: AND CRC32(`event_id`) + CRC32(CONCAT_WS(' ', `available_at`, `attempts`))
-- ? unclaimed business_key:     + COALESCE(CRC32(`business_key`), 0)
-- ? unclaimed destination:     + COALESCE(CRC32(`destination`), 0)
-- ? unclaimed route_key:     + COALESCE(CRC32(`route_key`), 0)
-- ? unclaimed headers:     + COALESCE(CRC32(`headers`), 0)
-- ? unclaimed:     + COALESCE(CRC32(`event_type`), 0) + COALESCE(CRC32(`payload`), 0) IN (?)
;
