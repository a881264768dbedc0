-- Purpose: keeps an answer that came too late for its settle, for whoever holds the event next.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
-- Guards: a confirmation stays, and the answer belongs to the request that is in doubt.
UPDATE "consign_effect_doubt"
SET "outcome" = ?, "learnt_by" = ?, "status" = ?, "reference" = ?, "request_id" = ?, "body" = ?, "body_cut" = ?, "follow_up" = ?
WHERE "event_id" = ? AND "outbox" = ?
-- ? digest:     AND ("digest" IS NULL OR "digest" = ?)
    AND ("outcome" IS NULL OR "outcome" <> 'confirmed');
