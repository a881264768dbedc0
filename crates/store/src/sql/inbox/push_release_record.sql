-- Purpose: records that an operator has released a direct push from all cut-offs up to :cutoff.
-- Locks: the row.
-- Why: the release must outlast the push's retries, and an outbox need not have a column for it.
INSERT INTO "consign_progress" ("consumer_name", "aggregate", "version", "updated_at")
VALUES ('consign:released-push', :key, :cutoff, @now)
@upsert("consumer_name", "aggregate")
    "version" = @greatest(@old("consign_progress", "version"), @new("version")),
    "updated_at" = @now;
