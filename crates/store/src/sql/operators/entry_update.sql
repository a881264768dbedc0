-- Purpose: replaces a versioned entry.
-- Locks: the row.
-- Index: primary key.
-- Guards: `holder` is the version that the writer has read, so that it cannot undo a concurrent change.
UPDATE "consign_process"
SET "held_until" = @after(@utc_now, :duration),
    "facts" = :facts,
    "holder" = :holder
WHERE "subject" = :subject
    AND "holder" = :version;
