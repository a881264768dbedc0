-- Purpose: records a leader's progress on a source table.
-- Locks: the row; see owner_change.sql.
-- Index: primary key.
-- Guards: the leader's lease.
UPDATE consign_intake
SET open_terms = :open_terms, rows_met = rows_met + :met
WHERE outbox = :outbox AND @is_leader
@limit_idle_time;
