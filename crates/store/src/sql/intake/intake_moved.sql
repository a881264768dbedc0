-- Purpose: completes the events that this transaction has moved from an append-only table to its retry table. They keep their
--   age. A `claimed` event waits for its settle. Any other event looks as if a sweep had recovered it from a crashed relay.
-- Needs: consign_intake
-- Locks: none besides those of the INSERT.
-- Index: the key on the id.
UPDATE "outbox_event"
SET "created_at" = @now - @micros_begin CASE "event_id" WHEN
-- @row WHEN
        :ids THEN @integer(:ages)
-- @end
        END @micros_end,
    "available_at" = @now - @micros_begin CASE "event_id" WHEN
-- @row WHEN
        :ids THEN @integer(:ages)
-- @end
        END @micros_end
-- ? claimed: , "status" = 'SENDING', "attempts" = 1, "lease_token" = :token, "locked_until" = @after(@now, :lease)
-- ? !claimed last_outcome: , "last_outcome" = 'swept' @keep(locked_until)
-- ? !claimed !last_outcome: , "locked_until" = @now
    @keep(sent_at)
WHERE "event_id" IN (:ids);
