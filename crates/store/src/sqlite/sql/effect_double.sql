-- Purpose: a provider has named an effect: when it is known under another name, the provider did it twice.
-- Locks: the write lock, held by the unit.
-- Index: primary key.
-- Guards: a second reference that people have dealt with is no news.
UPDATE "consign_effect_result" SET "doubled" = TRUE, -- ? !doubt
-- ? doubt: UPDATE "consign_effect_doubt" SET
    "second_reference" = ?
WHERE "event_id" = ? AND "outbox" = ?
    AND "outcome" = 'confirmed'
    AND ? NOT IN ("reference", COALESCE("second_reference", "reference"));
