-- Purpose: copies the leader's lease to the row that is keyed by the config's spelling of the table name.
-- Locks: both rows.
-- Index: primary key.
-- Why: relays of earlier releases use only that row.
UPDATE "consign_partition"
SET ("lease_until", "relay", "token") = (
    SELECT lease."lease_until", lease."relay", lease."token"
    FROM "consign_partition" AS lease
    WHERE lease."outbox" = :outbox AND lease."partition_count" = 0 AND lease."partition_number" = 0
)
WHERE "outbox" = :spelled AND "partition_count" = 0 AND "partition_number" = 0;
