-- Purpose: copies back the rows that extend_consign_effect.sql saved. "digest" is the last column of the new table.
-- Locks: the write lock, held by the migration.
INSERT INTO "consign_effect_result" SELECT *, NULL FROM "consign_effect_copy";
DROP TABLE "consign_effect_copy";
