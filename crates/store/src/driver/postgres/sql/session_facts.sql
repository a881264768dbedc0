-- Purpose: returns the server's clock, and whether this connection is encrypted.
-- Locks: none.
SELECT @epoch_micros(clock_timestamp()) AS now_micros,
    EXISTS (SELECT FROM pg_stat_ssl WHERE pid = pg_backend_pid() AND ssl) AS encrypted;
