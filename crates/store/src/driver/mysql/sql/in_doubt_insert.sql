-- Purpose: marks HTTP calls as in doubt, each with its attempt's token, just before they are sent.
-- Locks: the rows, by primary key ascending. Waits for a settle that is finishing one of these calls.
-- Guards: a row that is already in doubt is unchanged, as is another outbox's row if the id alone is the key. The caller then
--   reads back the tokens, followed by the results.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "token", "quiet_since",
-- ? digest:     "digest",
    "doubtful_since") VALUES
-- @row
    (:id, :outbox, :destination, :token, @after(@utc_now, :within),
-- ? digest:     :digest,
    @utc_now)
-- @end
ON DUPLICATE KEY UPDATE
    "destination" = IF("doubtful_since" IS NULL AND "outbox" = VALUES("outbox"), VALUES("destination"), "destination"),
    "token" = IF("doubtful_since" IS NULL AND "outbox" = VALUES("outbox"), VALUES("token"), "token"),
    "quiet_since" = IF("doubtful_since" IS NULL AND "outbox" = VALUES("outbox"), VALUES("quiet_since"), "quiet_since"),
-- ? digest:     "digest" = IF("doubtful_since" IS NULL AND "outbox" = VALUES("outbox"), VALUES("digest"), "digest"),
    "doubtful_since" = IF("doubtful_since" IS NULL AND "outbox" = VALUES("outbox"), VALUES("doubtful_since"), "doubtful_since");
