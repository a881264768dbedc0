-- Purpose: MySQL's and MariaDB's spellings of the macros for ordered claims.
-- Why: payload sizes are looked up last, which keeps payloads out of sorts and temporary tables.

-- @define carried_size
-- @define size_of(row)
@looked_up_size({row})
-- @define in_partitions(row)
FIND_IN_SET(CRC32(@aggregate_name({row})) % :partition_count, :partitions)

-- InnoDB fetches up to 100 rows for a lookup, whatever its LIMIT, unless it reads a BLOB or JSON column (`can_prefetch_records` in
-- row0mysql.cc). This condition is always true. Without it, a page of 100 busy aggregates took six times as long.

-- @define without_prefetch(row)
-- ? headers: AND ISNULL({row}."headers") < 2
