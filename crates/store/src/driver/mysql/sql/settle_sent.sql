-- Purpose: marks events that the destination confirmed as SENT.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, so that only rows that this claim still holds are changed. With `unclaimed` (exclusive
--   mode), the rows must still be NEW and have unchanged checksums (see claim_select.sql).
-- Why: `inline` records the success in the row itself, which saves a log row. MySQL assigns from left to right.
UPDATE `outbox_event`
SET `status` = 'SENT',
-- ? inline: consign_sent_by = ?, consign_claimed_at = `locked_until` - INTERVAL ? MICROSECOND,
-- ? room: consign_room = NULL,
    `lease_token` = NULL,
    `locked_until` = NULL
-- ? unclaimed: , `attempts` = LEAST(COALESCE(`attempts`, 0) + 1, 2147483647)
-- ? sent_at: , `sent_at` = NOW(6)
-- ? last_outcome: , `last_outcome` = 'confirmed'
-- ? last_error: , `last_error` = NULL
-- ? keep_created_at: , `created_at` = `created_at`
-- ? keep_available_at: , `available_at` = `available_at`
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
