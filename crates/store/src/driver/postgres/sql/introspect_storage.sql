-- Purpose: returns whether a table is partitioned, and whether it or one of its partitions has any pages.
-- Locks: a brief shared lock on the table.
SELECT c.relkind = 'p' AS is_partitioned,
    pg_relation_size(c.oid) > 0
        OR EXISTS (SELECT FROM pg_partition_tree(c.oid) WHERE pg_relation_size(relid) > 0) AS has_rows
FROM pg_class AS c
WHERE c.oid = to_regclass(:table);
