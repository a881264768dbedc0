-- Purpose: the fragments of the statements on the trigger that wakes a sleeping relay; see trigger.rs.

-- The two keys of the outbox's advisory locks. The first is the ASCII code of "cons" or "cont".

-- @define sleep_lock(table)
1668247155, CAST({table} AS INT4)
-- @define notifying_lock(table)
1668247156, CAST({table} AS INT4)

-- Whether this role can add the trigger to a table that lacks it. The table must be one that create_outbox_event.sql has made: a
-- migration gives an application's own table neither this collation nor an identity column.

-- @define can_add_wake_trigger(table)
EXISTS (SELECT FROM pg_class AS c
    WHERE c.oid = {table} AND c.relkind = 'r' AND NOT c.relispartition
        AND 3 = (SELECT count(*) FROM pg_attribute AS a WHERE a.attrelid = c.oid AND (
            a.attnum = 1 AND a.attcollation = (SELECT oid FROM pg_collation WHERE collname = 'C' ORDER BY oid LIMIT 1)
            OR a.attnum = 2 AND a.attidentity = 'd'
            OR a.attname = 'consign_claimed_at'))
        AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = 'consign_wake')
        AND has_table_privilege(c.oid, 'TRIGGER') AND has_language_privilege('plpgsql', 'USAGE')
-- ? !in_schema: AND has_schema_privilege(current_schema(), 'CREATE')
        AND has_schema_privilege(c.relnamespace, 'CREATE'))
