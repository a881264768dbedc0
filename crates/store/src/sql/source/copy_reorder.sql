-- Purpose: gives a new copy the place of the dead letter that it replaces, ahead of the later events of its aggregate.
-- Needs: consign_copy
-- Locks: none besides those of the INSERT.
-- Index: the key on the id.
UPDATE "outbox_event"
SET "sequence" = :place
WHERE "event_id" = :id;
