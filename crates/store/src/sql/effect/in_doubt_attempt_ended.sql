-- Purpose: records that an attempt has stopped sending. With `cleared`, it was the only attempt and had no effect.
--   `reference` is the business key that a failing push handler has named.
-- Locks: the row.
-- Index: primary key.
-- Guards: the token, so that nothing changes if another attempt has started since.
UPDATE "consign_effect_doubt"
SET "quiet_since" = @least("quiet_since", @utc_now),
    "reference" = COALESCE("reference", :reference)
-- ? cleared: , "doubtful_since" = NULL
WHERE "event_id" = :id AND "outbox" = :outbox
    AND "token" = :token;
