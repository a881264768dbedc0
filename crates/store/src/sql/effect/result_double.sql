-- Purpose: notes in an HTTP call's result that the provider returned a second reference, and so executed it twice.
-- Locks: the row.
-- Index: primary key.
-- Guards: a second reference that is already recorded is not flagged again, so an operator's resolution stays.
UPDATE "consign_effect_result"
SET "doubled" = TRUE, "second_reference" = :reference
WHERE "event_id" = :id AND "outbox" = :outbox
    AND "outcome" = 'confirmed'
    AND :reference NOT IN ("reference", COALESCE("second_reference", "reference"));
