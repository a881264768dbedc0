-- Purpose: returns the database's time in microseconds since the Unix epoch, for timestamping transactions.
-- Locks: none.
SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) AS now_micros;
