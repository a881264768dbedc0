-- Purpose: records that an in-doubt HTTP call is about to be retried.
-- Locks: the row.
-- Index: primary key.
-- Guards: the previous attempt's token and no recorded response, so that the decision to retry is still valid.
UPDATE "consign_effect_doubt"
SET "quiet_since" = @after(@utc_now, :within),
    "token" = :next_token,
    "doubtful_since" = COALESCE("doubtful_since", @utc_now)
WHERE "event_id" = :id AND "outbox" = :outbox
    AND "token" = :token
    AND "outcome" IS NULL;
