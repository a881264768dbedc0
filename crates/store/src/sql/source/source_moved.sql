-- Purpose: completes the events that this transaction has moved or copied from a source table to its retry table. They keep their
--   age and due time. A `claimed` event waits for its settle. An `inherited` one looks as if a sweep had recovered it from a
--   crashed relay. A `replayed` one has a `sent_at` like any replayed event, because @resent_micros relies on that.
-- Needs: consign_intake
-- Locks: none besides those of the INSERT.
-- Index: the key on the id.
UPDATE "outbox_event"
SET "created_at" = @ago_begin CASE "event_id" WHEN
-- @row WHEN
        :ids THEN @integer(:ages)
-- @end
        END @ago_end,
    "available_at" = @ago_begin CASE "event_id" WHEN
-- @row WHEN
        :ids THEN @integer(:overdues)
-- @end
        END @ago_end
-- ? claimed: , "status" = 'SENDING', "attempts" = 1, "lease_token" = :token, "locked_until" = @after(@now, :lease)
-- ? inherited last_outcome: , "last_outcome" = 'swept' @keep(locked_until)
-- ? inherited !last_outcome: , "locked_until" = @now
-- ? replayed last_outcome: , "last_outcome" = 'replayed'
-- ? replayed sent_at: , "sent_at" = @now
-- ? !replayed: @keep(sent_at)
WHERE "event_id" IN (:ids);
