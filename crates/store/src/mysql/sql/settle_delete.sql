-- Purpose: rows whose publish was proved, in an outbox that keeps no sent rows.
-- Locks: rows by primary key ascending, then their `idx_pending` entries.
-- Index: primary key.
-- Guards: `status` and `lease_token`, as in settle_sent.sql: a row that was swept, claimed again or settled stays.
--   With `unclaimed` an owner has only read the rows: they must be NEW and have their checksums of then (claim_select.sql).
DELETE FROM `outbox_event`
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
