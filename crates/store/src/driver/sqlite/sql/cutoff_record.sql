-- Purpose: records the time before which a consumer's markers are purged, in microseconds since the Unix epoch.
-- Locks: the write lock.
-- Guards: the cut-off never moves back, because a longer retention cannot restore deleted markers.
-- Why: the row is in "consign_progress" under a reserved name, so it needs no migration.
INSERT INTO "consign_progress" ("consumer_name", "aggregate", "version", "updated_at")
VALUES ('consign:purge-cutoff', ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now'))
ON CONFLICT ("consumer_name", "aggregate") DO UPDATE
SET "version" = MAX("version", excluded."version"),
    "updated_at" = excluded."updated_at";
