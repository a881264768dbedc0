-- Purpose: copies the leader's lease to the row that is keyed by the config's spelling of the table name.
-- Locks: both rows, for the statement.
-- Index: primary key.
-- Why: relays of earlier releases use only that row.
UPDATE "consign_partition" AS spelled
JOIN "consign_partition" AS lease ON lease."outbox" = :outbox AND lease."partition_count" = 0 AND lease."partition_number" = 0
SET spelled."lease_until" = lease."lease_until", spelled."relay" = lease."relay", spelled."token" = lease."token"
WHERE spelled."outbox" = :spelled AND spelled."partition_count" = 0 AND spelled."partition_number" = 0;
