-- Purpose: returns what consign has recorded about a source table.
-- Needs: consign_intake
-- Locks: none.
-- Index: the primary keys.
SELECT state.existing_rows AS existing_rows,
    @integer(COALESCE(state.open_terms, 0)) AS open_terms,
    @integer(COALESCE(state.rows_met, 0)) AS rows_met,
-- ? receipts: (SELECT @integer(COALESCE(SUM(row_count), 0)) FROM consign_receipt WHERE outbox = :outbox) AS receipted,
-- ? !receipts: 0 AS receipted,
    (SELECT COUNT(*) FROM consign_passed_by WHERE outbox = :outbox) AS passed_by
FROM (SELECT 1 AS one) AS always
LEFT JOIN consign_intake AS state ON state.outbox = :outbox;
