-- Purpose: returns a row if a table has the order index; see order_index_macros.sql.
-- Locks: none.
-- Why: queries force the index by its name, which fails if the index is hidden from the optimizer.
SELECT COUNT(*) = 3 AS has_due_time
FROM information_schema.STATISTICS
WHERE TABLE_SCHEMA = COALESCE(:schema, DATABASE())
    AND TABLE_NAME = :name
    AND INDEX_NAME = 'idx_order'
    AND ((SEQ_IN_INDEX = 1 AND COLUMN_NAME = :status) OR (SEQ_IN_INDEX = 2 AND COLUMN_NAME = :sequence)
        OR (SEQ_IN_INDEX > 2 AND COLUMN_NAME = :available_at))
    AND SUB_PART IS NULL
    /*M! AND IGNORED = 'NO' */ /*!80000 AND IS_VISIBLE = 'YES' */
HAVING SUM(SEQ_IN_INDEX <= 2) = 2;
