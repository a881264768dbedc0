-- Purpose: MySQL's and MariaDB's spellings of the macros for ordered claims.
-- Why: payload sizes are looked up last, which keeps payloads out of sorts and temporary tables.

-- @define carried_size
-- @define size_of(row)
@looked_up_size({row})
-- @define in_partitions(row)
FIND_IN_SET(CRC32(@aggregate_name({row})) % :partition_count, :partitions)
