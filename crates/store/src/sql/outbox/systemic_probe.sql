-- Purpose: extends a pause that has ended, so that one process sends a probe while the others keep waiting.
-- Locks: the row.
-- Index: primary key.
-- Guards: `paused_until`, so that only one process changes the row. That process sends the probe.
UPDATE "consign_trouble"
SET "paused_until" = @after(@utc_now, :lease)
WHERE "owner" = :owner
    AND "scope" = :scope
    AND "paused_until" <= @utc_now;
