-- Purpose: makes the rows due that keep the places of requeued dead letters.
-- Locks: the rows.
-- Index: primary key.
-- Why: with `replace`, the headers have changed, to exempt the message from the cut-off of a marker purge.
UPDATE "consign_parked_delivery"
SET "reason" = 'REQUEUED',
    "detail" = :detail,
    "attempts" = 0,
    "due_at" = @now
-- ? replace: , "headers" = :headers
WHERE "id" IN (:ids)
    AND "reason" = 'DEAD';
