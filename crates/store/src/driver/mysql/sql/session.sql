-- Purpose: configures each new connection in consign's pools.
-- Locks: none.
-- Why: READ COMMITTED takes no gap locks, so claims and producers do not deadlock. The lock and statement timeouts bound work
--   on the server even if the client is gone (MariaDB: seconds, any statement; MySQL: milliseconds, SELECT only). Strict mode
--   turns silent truncation into an error. The pool's ROLLBACK relies on autocommit. Error messages must be English, because
--   consign parses them to keep data values out of logs.
SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET SESSION sql_mode = CONCAT_WS(',', NULLIF(@@SESSION.sql_mode, ''), 'STRICT_TRANS_TABLES'),
    innodb_lock_wait_timeout = 2,
    lock_wait_timeout = 5,
    autocommit = 1,
    lc_messages = 'en_US';
SET SESSION /*M! max_statement_time = 10 */ /*!80000 max_execution_time = 10000 */;
