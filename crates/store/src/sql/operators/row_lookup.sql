-- Purpose: returns the rows of a consumer's table that have one of the listed keys, or else any one row.
-- Locks: none.
-- Index: one on the searched column. For markers, that is the primary key.
-- Why: operators/lookup.rs maps the names to those of the table, and supplies the condition from the config.
SELECT
    @text("business_key") -- ? !id_bytes
-- ? id_bytes: "business_key"
-- ? event_id: , @text("event_id")
FROM "consumed_operation"
WHERE @verbatim(0)
-- ? one_consumer: AND "consumer_name" = :consumer
-- ? by_key: AND "business_key" IN (:keys)
-- ? !by_key: LIMIT 1
;
