-- Purpose: stores a late HTTP response for the relay that claims the event next.
-- Locks: the row.
-- Index: primary key.
-- Guards: a confirmation is never overwritten, and the response must belong to the in-doubt request.
UPDATE "consign_effect_doubt"
SET "outcome" = :outcome, "learnt_by" = :learnt_by, "status" = :status, "reference" = :reference,
    "request_id" = :request_id, "body" = :body, "body_cut" = :body_cut, "follow_up" = :follow_up
WHERE "event_id" = :id AND "outbox" = :outbox
    AND ("digest" IS NULL OR "digest" = :digest)
    AND ("outcome" IS NULL OR "outcome" <> 'confirmed');
