-- Purpose: returns the entries of the listed copies, and why each copy exists.
-- Needs: consign_copy
-- Locks: none.
-- Index: the primary key of consign_copy, then the key on the id for each entry.
-- Why: `origin` is 1 for a replay, 2 for a requeued dead letter, and otherwise 0. Only a replayed copy has a `sent_at`.
SELECT link.event_id AS event_id, link.checksum AS checksum,
    CASE
-- ? sent_at: WHEN retried."sent_at" IS NOT NULL THEN 1
-- ? last_outcome: WHEN retried."last_outcome" = 'replayed' THEN 1 WHEN retried."last_outcome" = 'requeued' THEN 2
        WHEN link.failed = 1 THEN 2 ELSE 0 END AS origin
FROM consign_copy AS link
JOIN "outbox_event" AS retried ON retried."event_id" = link.event_id
WHERE link.outbox = :outbox AND link.row_key IN (:row_keys);
