-- Purpose: stores a late HTTP response for the relay that claims the event next.
-- Locks: the write lock, held by the transaction.
-- Index: primary key.
-- Guards: a confirmation is never overwritten, and the response must belong to the in-doubt request.
UPDATE "consign_effect_doubt"
SET "outcome" = ?, "learnt_by" = ?, "status" = ?, "reference" = ?, "request_id" = ?, "body" = ?, "body_cut" = ?, "follow_up" = ?
WHERE "event_id" = ? AND "outbox" = ?
-- ? digest:     AND ("digest" IS NULL OR "digest" = ?)
    AND ("outcome" IS NULL OR "outcome" <> 'confirmed');
