-- Purpose: marks HTTP calls as in doubt, each with its attempt's token, just before they are sent.
-- Locks: the write lock, held by the transaction.
-- Guards: a row that is already in doubt is unchanged, as is another outbox's row while the id has a unique index. The caller
--   then reads back the tokens, followed by the results.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "token", "quiet_since", "digest", "doubtful_since") VALUES
-- @row
    (:id, :outbox, :destination, :token, @after(@utc_now, :within), :digest, @utc_now)
-- @end
ON CONFLICT DO UPDATE SET
    "destination" = excluded."destination",
    "token" = excluded."token",
    "quiet_since" = excluded."quiet_since",
    "digest" = excluded."digest",
    "doubtful_since" = excluded."doubtful_since"
WHERE "doubtful_since" IS NULL AND "outbox" = excluded."outbox";
