-- Purpose: returns the parked messages that hold back the listed aggregates: each leased one, and the first of the others.
-- Locks: none.
-- Index: the one on aggregates. It reads only the rows of the listed aggregates.
SELECT "aggregate" AS aggregate,
    CASE WHEN "lease_token" IS NOT NULL THEN "id" END AS leased_id,
    MIN("id") AS id
FROM @rows_of_listed_aggregates
GROUP BY 1, 2;
