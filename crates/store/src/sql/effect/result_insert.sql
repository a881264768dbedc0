-- Purpose: records the results of HTTP calls.
-- Locks: the new rows.
-- Guards: it runs in the transaction that finished the events, so a relay that lost its lease never executes it.
INSERT INTO "consign_effect_result" ("event_id", "outbox", "destination", "effect_key",
    "outcome", "learnt_by", "status", "reference", "request_id", "body", "body_cut", "follow_up",
    "digest", "first_left_at", "answered_at") VALUES
-- @row
    (:id, :outbox, :destination, :key,
    :outcome, :learnt_by, :status, :reference, :request_id, :body, :body_cut, :follow_up,
    :digest, @before(@utc_now, :since), @now)
-- @end
;
