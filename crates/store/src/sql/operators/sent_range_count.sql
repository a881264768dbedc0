-- Purpose: counts the SENT rows between two positions, and says whether further rows there are yet to be sent.
-- Locks: none.
-- Index: three ranges of `idx_pending`, without the table.
-- Why: one statement has one snapshot, so a row that is being sent appears in exactly one of the results.
SELECT @index_hint(listed, "idx_pending") COUNT(*) AS sent,
    (EXISTS (SELECT 1 FROM "outbox_event" @ignore_order_index
        WHERE "status" = 'NEW' AND @is_between_positions)
        OR EXISTS (SELECT 1 FROM "outbox_event" @ignore_order_index
            WHERE "status" = 'SENDING' AND @is_between_positions)) AS has_unsent
FROM "outbox_event" AS listed @ignore_order_index
WHERE "status" = 'SENT'
    AND @is_between_positions;
