-- Purpose: like settle_release.sql, but each event has its own delay.
-- Locks: rows by id ascending, then their index entries.
-- Index: the key on the id.
-- Guards: those of settle_release.sql.
-- Why: a postponed backlog has many due times, and one statement for each would take minutes on a distant server.
UPDATE "outbox_event"
SET "status" = 'NEW',
    @save_delay
    "lease_token" = NULL,
    "locked_until" = NULL,
    "attempts" = @greatest("attempts", 1) - 1,
    "available_at" = CASE "event_id" WHEN
-- @row WHEN
    :ids THEN @after(@now, :delays)
-- @end
    END
-- ? last_outcome: , "last_outcome" = 'released'
-- ? last_error: , "last_error" = COALESCE(:error, "last_error")
    @keep(created_at) @keep(sent_at)
WHERE @is_held;
