-- Purpose: copies are about to leave: each effect without a doubt has one now, under its copy's token.
-- Locks: the write lock, held by the unit.
-- Guards: a doubt that is there stays as it is. The caller reads the tokens afterwards, and then the results.
INSERT INTO "consign_effect_doubt" ("event_id", "outbox", "destination", "token", "quiet_since", "doubtful_since") VALUES
-- @row
    (?, ?, ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now', ?), strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- @end
ON CONFLICT ("event_id") DO UPDATE SET
    "destination" = excluded."destination",
    "token" = excluded."token",
    "quiet_since" = excluded."quiet_since",
    "doubtful_since" = excluded."doubtful_since"
WHERE "doubtful_since" IS NULL;
