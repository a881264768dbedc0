-- Purpose: records that an in-doubt HTTP call is about to be retried.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Guards: the previous attempt's token and no recorded response, so that the decision to retry is still valid.
UPDATE "consign_effect_doubt"
SET "quiet_since" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    "token" = ?,
    "doubtful_since" = COALESCE("doubtful_since", strftime('%Y-%m-%d %H:%M:%f000', 'now'))
WHERE "event_id" = ? AND "outbox" = ?
    AND "token" = ?
    AND "outcome" IS NULL;
