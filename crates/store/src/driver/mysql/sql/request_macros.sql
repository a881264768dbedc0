-- Purpose: MySQL's and MariaDB's spellings of the macros for idempotent requests.

-- @define where_oldest_requests(spent)
WHERE @oldest_requests({spent})
-- @define unless_in_progress
/*M! LOCK IN SHARE MODE NOWAIT */ /*!80000 FOR SHARE NOWAIT */
