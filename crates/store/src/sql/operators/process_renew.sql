-- Purpose: renews a process's entry and updates its facts.
-- Locks: the row.
-- Index: primary key.
-- Guards: `holder`, so that only the current holder can renew.
UPDATE "consign_process"
SET "held_until" = @after(@utc_now, :duration),
    "facts" = :facts
WHERE "subject" = :subject
    AND "holder" = :holder;
