-- Purpose: records discrepancies. Those already known keep their `first_seen_at`.
-- Locks: the affected rows.
INSERT INTO `consign_discrepancy` (`check_name`, `line`, `kind`, `business_key`, `event_id`, `place`, `detail`, `first_seen_at`)
VALUES
-- @row
(?, ?, ?, ?, ?, ?, ?, COALESCE(CAST(? AS DATETIME(6)), UTC_TIMESTAMP(6)))
-- @end
;
