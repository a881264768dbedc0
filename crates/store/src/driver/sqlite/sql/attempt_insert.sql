-- Purpose: logs a publish result that was rejected because the relay had lost its lease. Runs in the settle transaction.
-- Locks: the write lock, held by the transaction that records publish results.
INSERT INTO "consign_attempt" ("event_id", "lease_token", "relay", "recorded_at", "outcome", "detail")
VALUES (?, ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now'), ?, ?);
