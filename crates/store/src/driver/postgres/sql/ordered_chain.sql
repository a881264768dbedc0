-- Purpose: like ordered_chains.sql, with a row limit for each aggregate, on a table whose ids may not be unique.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: an index on event_id for the heads, then `idx_aggregate` up to LIMIT for each.
-- Guards: one statement, as in ordered_chains.sql.
WITH head AS (
-- @row UNION ALL
    SELECT *, @integer(:lengths) AS consign_length FROM "outbox_event" WHERE "event_id" = :heads AND @recheck("status" = 'NEW')
-- @end
)
@chains_of(head.consign_length);
