-- Purpose: logs a publish result that was rejected because the relay had lost its lease. Runs in the settle transaction.
-- Locks: the new row.
INSERT INTO "consign_attempt" ("event_id", "lease_token", "relay", "recorded_at", "outcome", "detail")
VALUES (:event_id, :token, :relay, @now, 'fenced', :detail);
