-- Purpose: resumes a destination or a consumer.
-- Locks: the row.
-- Index: primary key.
DELETE FROM "consign_pause"
WHERE "subject" = :subject;
