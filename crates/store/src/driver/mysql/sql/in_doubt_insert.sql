-- Purpose: marks HTTP calls as in doubt, each with its attempt's token, just before they are sent.
-- Locks: the rows, by primary key ascending. Waits for a settle that is finishing one of these calls.
-- Guards: a row that is already in doubt is unchanged. The caller then reads back the tokens, followed by the results.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "token", "quiet_since", "digest", "doubtful_since") VALUES
-- @row
    (:id, :outbox, :destination, :token, @after(@utc_now, :within), :digest, @utc_now)
-- @end
ON DUPLICATE KEY UPDATE
    "destination" = IF("doubtful_since" IS NULL, VALUES("destination"), "destination"),
    "token" = IF("doubtful_since" IS NULL, VALUES("token"), "token"),
    "quiet_since" = IF("doubtful_since" IS NULL, VALUES("quiet_since"), "quiet_since"),
    "digest" = IF("doubtful_since" IS NULL, VALUES("digest"), "digest"),
    "doubtful_since" = IF("doubtful_since" IS NULL, VALUES("doubtful_since"), "doubtful_since");
