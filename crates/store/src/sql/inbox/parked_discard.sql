-- Purpose: deletes the rows that keep the places of discarded dead letters.
-- Locks: the rows.
-- Index: primary key.
-- Guards: the reason, because a duplicate of the message may have taken the row.
@delete_listed("consign_parked_delivery")
WHERE "id" IN (:ids)
    AND "reason" = 'DEAD';
