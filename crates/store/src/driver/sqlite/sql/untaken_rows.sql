-- Purpose: counts, up to a limit, the rows that no relay will claim for one reason, and returns an example. The flags select
--   the reason; the default is rows that are due more than a day from now.
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries of one status. `created_at` is read from the rows.
-- Why: SQLite accepts any value. An id of the wrong type cannot be updated. A numeric timestamp sorts before all others, and
--   one with a T sorts after the rest of its day. See the MySQL file of this name about `ahead`.
SELECT COUNT(*) AS found,
    MIN(CAST(looked_at.event_id AS TEXT)) AS example -- ? !id_bytes
-- ? id_bytes: MIN(hex(looked_at.event_id)) AS example
-- ? ahead: , CAST(MAX((julianday(looked_at.created_at) - julianday('now')) * 1440) AS INTEGER) AS minutes
FROM (
    SELECT "event_id" AS event_id
-- ? ahead: , "created_at" AS created_at
-- ? leased: , "locked_until" AS locked_until
-- ? misdated: , "available_at" AS available_at
    FROM "outbox_event"
    WHERE "status" = 'NEW' AND "available_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 day') -- ? far
-- ? word: WHERE "status" = ?
-- ? wordless: WHERE "status" IS NULL
-- ? dateless: WHERE "status" = 'NEW' AND "available_at" IS NULL
-- ? nameless: WHERE "status" = 'NEW'
-- ? misdated: WHERE "status" = 'NEW' AND ("available_at" < '' OR "available_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- ? ahead: WHERE "status" = 'NEW' AND "available_at" > strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? leased: WHERE "status" = 'SENDING'
-- ? ordered: ORDER BY "available_at"
    LIMIT ?
) AS looked_at
-- ? nameless !id_number !id_bytes: WHERE typeof(looked_at.event_id) <> 'text'
-- ? nameless id_number: WHERE typeof(looked_at.event_id) <> 'integer'
-- ? nameless id_bytes: WHERE typeof(looked_at.event_id) <> 'blob' OR length(looked_at.event_id) <> 16
-- ? misdated: WHERE looked_at.available_at NOT GLOB '[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9] [0-9][0-9]:[0-9][0-9]*'
-- ? ahead: WHERE julianday(looked_at.created_at) > julianday('now', '+10 minutes')
-- ? leased: WHERE looked_at.locked_until > strftime('%Y-%m-%d %H:%M:%f000', 'now', '+1 day')
;
