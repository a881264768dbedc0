-- Purpose: like ordered_chain.sql, but for many aggregates in one query plan, with the same row limit for each.
-- Locks: none; ordered_lock.sql locks the chosen rows afterwards.
-- Index: the primary key for the heads, `idx_aggregate` up to LIMIT for each, the primary key for the rows.
-- Guards: one statement, as in ordered_chain.sql.
-- Why: each branch of a UNION is planned on every execution: 128 chains of five rows took 110 ms instead of 13 ms. Only ids are
--   materialised per head. Requires MySQL 8.0.14 or later; MariaDB has no LATERAL.
SELECT follower."event_id" AS event_id,
    chain.head AS head,
    @has_sending_row(follower) AS held,
    @is_behind_dead(follower) AS dead,
    @link_columns(follower)
FROM (
    SELECT head."event_id" AS head, link.event_id AS event_id
    FROM "outbox_event" AS head
    JOIN LATERAL (@chain_of(head, :length)) AS link
    WHERE head."event_id" IN (:heads)
) AS chain
JOIN "outbox_event" AS follower ON follower."event_id" = chain.event_id
ORDER BY chain.head, @aggregate_order(follower);
