-- Purpose: records the time before which a consumer's markers are purged, in microseconds since the Unix epoch.
-- Locks: the row.
-- Guards: the cut-off never moves back, because a longer retention cannot restore deleted markers.
-- Why: the row is in "consign_progress" under a reserved name, so it needs no migration and no further privilege.
INSERT INTO "consign_progress" ("consumer_name", "aggregate", "version", "updated_at")
VALUES ('consign:purge-cutoff', :consumer, :cutoff, @now)
@upsert("consumer_name", "aggregate")
    "version" = @greatest(@old("consign_progress", "version"), @new("version")),
    "updated_at" = @now;
