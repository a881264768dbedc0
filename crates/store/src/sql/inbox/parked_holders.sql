-- Purpose: returns the parked messages that hold back the listed aggregates: each leased one, and the first of the others.
-- Locks: none.
-- Index: the one on aggregates. It reads only the rows of the listed aggregates.
-- Guards: a row with a version belongs to a sequential guard, which keeps the order itself.
SELECT "aggregate" AS aggregate,
    CASE WHEN "lease_token" IS NOT NULL THEN "id" END AS leased_id,
    MIN("id") AS id
FROM "consign_parked_delivery" @force_index("idx_gap")
WHERE "consumer_name" = :consumer
    AND "reason" IN ('BEHIND', 'HELD', 'RETRY')
    AND "aggregate" IN (:keys)
    AND "version" IS NULL
    AND ("reason" = 'BEHIND' OR @still_holds_back)
GROUP BY 1, 2;
