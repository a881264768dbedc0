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
-- ? by_text: AND (@contains("actor", :text) OR @contains("action", :text) OR @contains("subject", :text) OR @contains("detail", :text))
ORDER BY "id" DESC
LIMIT :limit;
