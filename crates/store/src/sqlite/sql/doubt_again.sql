-- Purpose: a further copy of a doubtful effect is about to leave.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
-- Guards: the token of the last copy and no answer: what the decision rested on still holds.
UPDATE "consign_effect_doubt"
SET "quiet_since" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    "token" = ?,
    "doubtful_since" = COALESCE("doubtful_since", strftime('%Y-%m-%d %H:%M:%f000', 'now'))
WHERE "event_id" = ? AND "outbox" = ?
    AND "token" = ?
    AND "outcome" IS NULL;
