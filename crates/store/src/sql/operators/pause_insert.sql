-- Purpose: pauses a destination or a consumer.
-- Locks: the row.
-- Guards: the primary key, so that a second pause keeps the time, actor and note of the first.
INSERT INTO "consign_pause" ("paused_at", "subject", "actor", "note")
VALUES (@utc_now, :subject, :actor, :note)
@unless_taken("subject");
