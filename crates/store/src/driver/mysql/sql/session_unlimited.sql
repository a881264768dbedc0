-- Purpose: removes the statement timeout for a migration, whose ALTER may copy a large table.
-- Locks: none.
-- Why: the short metadata lock timeout stays, because every statement on the table queues behind a waiting ALTER.
SET SESSION /*M! max_statement_time = 0 */ /*!80000 max_execution_time = 0 */;
