-- Purpose: allows one migration at a time per database. The lock name is hashed to fit the length limit.
-- Locks: a named lock, held until it is released or the connection ends.
-- Why: Percona XtraDB Cluster, and MariaDB Galera before 10.5, reject named locks. The migration then runs unlocked: of two
--   concurrent runs, the slower fails on an object that already exists, and can be run again.
SELECT CAST(GET_LOCK(CONCAT('consign-migrate-', LEFT(SHA2(DATABASE(), 256), 32)), 30) AS CHAR);
