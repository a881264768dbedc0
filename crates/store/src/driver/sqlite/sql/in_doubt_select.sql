-- Purpose: returns the in-doubt calls with these ids, in any outbox. With `listed`, returns a destination's oldest in-doubt
--   calls that are not in flight.
-- Locks: none.
-- Index: primary key. `listed` scans the table, which holds only unfinished calls.
SELECT "event_id", "outbox", "destination", "effect_key", "second_reference",
-- ? digest:     "digest",
    "outcome", "learnt_by", "status", "reference", "request_id", "body", "body_cut", "follow_up",
    "token",
    substr("doubtful_since", 1, 19) AS dated,
    CAST((julianday('now') - julianday("doubtful_since")) * 86400000.0 AS INTEGER) * 1000 AS since_micros,
    CAST((julianday('now') - julianday("quiet_since")) * 86400000.0 AS INTEGER) * 1000 AS quiet_micros
FROM "consign_effect_doubt"
WHERE "event_id" IN (?) -- ? !listed
-- ? listed: WHERE "outbox" = ? AND "destination" = ? AND "quiet_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
-- ? listed:     AND "doubtful_since" <= strftime('%Y-%m-%d %H:%M:%f000', 'now', ?)
-- ? listed: ORDER BY "doubtful_since" LIMIT ?
;
