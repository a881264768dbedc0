-- Purpose: returns the session's isolation level, to verify that setting it worked.
-- Locks: none.
SELECT CAST(/*M! @@SESSION.tx_isolation */ /*!80000 @@SESSION.transaction_isolation */ AS CHAR);
