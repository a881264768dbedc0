-- Purpose: reads the parked messages that were just leased. It does not sort, because the rows contain payloads.
-- Locks: none.
-- Index: primary key, and the one on aggregates for earlier versions. Without the hint, MySQL scans all parked messages for
--   each one if most have no aggregate. PostgreSQL's index has the reason before the aggregate, so all but GAP are listed.
-- Guards: the token, so that only this lease's rows are read. A message is not "overdue" while an earlier version is parked for
--   a retry, because that version is not missing.
SELECT "id" AS id,
    "message_id" AS message_id,
    "message_type" AS message_type,
    "source" AS source,
    "headers" AS headers,
    "payload" AS payload,
    "reason" AS reason,
    @integer("attempts") AS attempts,
    @micros_between("parked_at", @now) AS age_micros,
    "due_at" <= @now
        AND NOT EXISTS (
            SELECT 1
            FROM "consign_parked_delivery" AS earlier @force_index("idx_gap")
            WHERE earlier."consumer_name" = parked."consumer_name"
                AND earlier."aggregate" = parked."aggregate"
                AND earlier."version" < parked."version"
                AND earlier."reason" IN ('BEHIND', 'HELD', 'REQUEUED', 'RETRY')
        ) AS overdue
FROM "consign_parked_delivery" AS parked
WHERE "id" IN (:ids)
    AND "lease_token" = :token;
