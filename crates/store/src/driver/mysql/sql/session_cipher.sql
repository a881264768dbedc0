-- Purpose: returns the session's TLS cipher, which is empty if the connection is not encrypted.
-- Locks: none.
SHOW SESSION STATUS LIKE 'Ssl_cipher';
