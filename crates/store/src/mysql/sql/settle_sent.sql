-- Purpose: rows whose publish was proved.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`: a row that was swept, claimed again or settled is not touched.
--   With `unclaimed` an owner has only read the rows: they must be NEW and have their checksums of then (claim_select.sql).
-- Why: with `inline` the row records its success itself, which saves a row in the log. MySQL assigns from left to right.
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
WHERE `event_id` IN (?)
    AND `status` = 'SENDING' -- ? !unclaimed
    AND `lease_token` = ? -- ? !unclaimed
-- ? unclaimed: AND `status` = 'NEW'
-- ? unclaimed: AND CRC32(`event_id`) + CRC32(CONCAT_WS(' ', `available_at`, `attempts`))
-- ? unclaimed business_key:     + COALESCE(CRC32(`business_key`), 0)
-- ? unclaimed destination:     + COALESCE(CRC32(`destination`), 0)
-- ? unclaimed route_key:     + COALESCE(CRC32(`route_key`), 0)
-- ? unclaimed headers:     + COALESCE(CRC32(`headers`), 0)
-- ? unclaimed:     + COALESCE(CRC32(`event_type`), 0) + COALESCE(CRC32(`payload`), 0) IN (?)
;
