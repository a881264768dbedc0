-- Purpose: returns the database's time in microseconds since the Unix epoch, for timestamping transactions.
-- Locks: none.
SELECT @utc_epoch_micros(@utc_now) AS now_micros;
