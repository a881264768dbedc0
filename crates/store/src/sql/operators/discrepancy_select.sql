-- Purpose: returns a page of a check's discrepancies, starting at a line number.
-- Locks: none.
-- Index: primary key, in order.
SELECT "kind" AS kind,
    "business_key" AS business_key,
    "event_id" AS event_id,
    "place" AS place,
    "detail" AS detail,
    @utc_printed("first_seen_at") AS first_seen_at
FROM "consign_discrepancy"
WHERE "check_name" = :check
    AND "line" >= :from
ORDER BY "line"
LIMIT :limit;
