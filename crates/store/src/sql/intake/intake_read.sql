-- Purpose: reads the next rows of an append-only table, or the `listed` ones.
-- Needs: append_only_table
-- Locks: none.
-- Index: the key on the id, from the lowest id or `onward` from the last one that was read.
-- Guards: `excluding` leaves out the rows that are in flight; its COALESCE keeps that list away from the index. `passing` leaves
--   out the rows that were passed by until they are due.
SELECT
-- * column: @intake_text(intake."column"),
    @intake_id AS event_id,
    @integer(@intake_checksum) AS checksum,
-- ? passing: @integer(@passed(passed.tries)) AS tries,
-- ? created_at: @epoch_micros(intake."created_at") AS created_at_micros,
-- ? created_at: @micros_between(intake."created_at", @now) AS age_micros,
    CASE WHEN @is_read THEN @bytes(intake."payload") END AS payload,
    CASE WHEN @is_read THEN NULL ELSE @payload_size(intake."payload") END AS payload_bytes
FROM @intake_table
WHERE TRUE
-- ? listed: AND intake."event_id" IN (:ids)
-- ? onward: AND intake."event_id" > :after
-- ? excluding: AND NOT COALESCE(intake."event_id" IN (:held), FALSE)
-- ? passing !listed: AND COALESCE(@passed(passed.retry_at <= @utc_now), TRUE)
-- ? !listed: ORDER BY intake."event_id" LIMIT :limit
;
