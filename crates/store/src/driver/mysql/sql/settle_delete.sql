-- Purpose: deletes events that the destination confirmed, in an outbox that keeps no sent rows.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are deleted. With `unclaimed` (exclusive
--   mode), the rows must still be NEW and have unchanged checksums (see claim_select.sql).
DELETE FROM `outbox_event`
WHERE `event_id` IN (?)
    AND `status` = 'SENDING' -- ? !unclaimed
    AND `lease_token` = ? -- ? !unclaimed
-- ? unclaimed: AND `status` = 'NEW'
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
