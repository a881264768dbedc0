-- Purpose: returns the in-doubt calls with these ids, in any outbox.
-- Locks: none; with `locked` the rows, by primary key ascending.
-- Index: primary key.
SELECT @in_doubt_columns
FROM "consign_effect_doubt"
-- ? locked: @force_index(PRIMARY)
WHERE "event_id" IN (:ids)
-- ? locked: ORDER BY "event_id" @for_update
;
