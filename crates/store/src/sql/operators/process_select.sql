-- Purpose: returns all process entries that have not expired.
-- Locks: none.
-- Index: primary key, in order.
-- Guards: versioned entries are large, and entry_select.sql reads them. The failures of listeners are many, and
--   process_find.sql reads them.
SELECT "subject" AS subject,
    "facts" AS facts
FROM "consign_process"
WHERE "held_until" > @utc_now
    AND "subject" NOT LIKE 'verification %'
    AND "subject" NOT LIKE 'failure %'
    AND "subject" NOT IN ('consumers', 'destinations')
ORDER BY "subject"
LIMIT :limit;
