-- Purpose: returns the database's time in microseconds since the Unix epoch, for timestamping transactions.
-- Locks: none.
SELECT CAST(ROUND((julianday('now') - 2440587.5) * 86400000.0) AS INTEGER) * 1000 AS now_micros;
