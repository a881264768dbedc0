-- Purpose: returns the audit entries before a given id, newest first.
-- Locks: none.
-- Index: primary key, backwards.
SELECT "id" AS id,
    @printed("at") AS at,
    "actor" AS actor,
    "action" AS action,
    "subject" AS subject,
    "detail" AS detail
FROM "consign_audit"
WHERE "id" < :before
ORDER BY "id" DESC
LIMIT :limit;
