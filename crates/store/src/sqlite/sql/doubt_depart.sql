-- Purpose: copies are about to leave: each effect without a doubt has one now, under its copy's token.
-- Locks: the write lock, held by the unit.
-- Guards: an existing doubt stays as it is, and so does the row of another outbox where the id alone is unique. The caller
--   reads the tokens afterwards, and then the results.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "token", "quiet_since",
-- ? digest:     "digest",
    "doubtful_since") VALUES
-- @row
    (?, ?, ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
-- ? digest:     ?,
    strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- @end
ON CONFLICT DO UPDATE SET
    "destination" = excluded."destination",
    "token" = excluded."token",
    "quiet_since" = excluded."quiet_since",
-- ? digest:     "digest" = excluded."digest",
    "doubtful_since" = excluded."doubtful_since"
WHERE "doubtful_since" IS NULL AND "outbox" = excluded."outbox";
