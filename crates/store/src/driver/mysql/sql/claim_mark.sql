-- Purpose: claims the selected rows: sets SENDING, the lease token, and a lease expiry by the database's clock.
-- Locks: rows by primary key ascending; they are already locked.
-- Index: primary key.
-- Guards: `status` = 'NEW'; the caller rolls back unless every listed row changed. `attempts` is capped, so that an overflow
--   cannot make a row unclaimable. With `unclaimed` (exclusive mode), the leader read the rows without claiming them, so their
--   checksums must be unchanged (see claim_select.sql).
-- Why: an ON UPDATE timestamp keeps its value only if the statement assigns it (MySQL manual, Automatic Initialization and
--   Updating for TIMESTAMP and DATETIME). Every UPDATE of the outbox therefore has a `keep_` line for each timestamp that it
--   does not set.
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
