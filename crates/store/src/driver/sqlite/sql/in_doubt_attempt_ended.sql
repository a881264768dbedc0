-- Purpose: records that an attempt has stopped sending. With `cleared`, it was the only attempt and had no effect.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Guards: the token, so that nothing changes if another attempt has started since.
UPDATE "consign_effect_doubt"
SET "quiet_since" = MIN("quiet_since", strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- ? cleared: , "doubtful_since" = NULL
WHERE "event_id" = ? AND "outbox" = ?
    AND "token" = ?;
