-- Purpose: like settle_sent.sql, for the events of several claims.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: `status`, and for each row the lease token of its own claim.
-- Why: under a light load each claim has only one or two rows, and a settle collects the rows of several claims.
UPDATE "outbox_event"
SET @mark_sent
WHERE "event_id" IN (:ids)
    AND @recheck("status" = 'SENDING')
    AND @token = CASE "event_id" WHEN
-- @row WHEN
    :ids THEN :tokens
-- @end
    END;
