-- Purpose: returns a row if the updates of different :key values in :table have the same results in any order.
-- Locks: none. The caller has locked :table against changes of its definition.
-- Why: a trigger, a rule, a policy or a user's function may read other rows. Such a function may be part of a constraint, a
--   domain, an operator or a cast, or have a name that `UpdateShape` allows. Objects of users have an oid from 16384 on.
--   A unique or exclusion index on a changed value accepts or rejects it depending on other rows. Foreign keys refer only to
--   unique columns, which do not change.
SELECT TRUE
FROM pg_class AS c
JOIN pg_attribute AS k ON k.attrelid = c.oid AND k.attname = :key
WHERE c.oid = to_regclass(:table)
    AND c.relkind = 'r'
    AND NOT (c.relhassubclass OR c.relispartition OR c.relhasrules OR c.relrowsecurity)
    AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal)
    AND NOT EXISTS (
        SELECT FROM pg_constraint AS n
        JOIN pg_depend AS d ON d.classid = n.tableoid AND d.objid = n.oid
        WHERE n.conrelid = c.oid AND d.refclassid <> c.tableoid)
    AND NOT EXISTS (
        SELECT FROM pg_attribute
        WHERE attrelid = c.oid AND atttypid >= 16384 AND (SELECT typtype FROM pg_type WHERE oid = atttypid) <> 'e')
    AND NOT EXISTS (
        SELECT FROM pg_proc
        WHERE provolatile <> 'i' AND oid = ANY (ARRAY(
            SELECT CAST(oprcode AS oid) FROM pg_operator WHERE oid >= 16384 AND oprname ~ '^[-+*=<>!]+$'
            UNION ALL SELECT castfunc FROM pg_cast WHERE oid >= 16384 AND castcontext <> 'e'
            UNION ALL SELECT oid FROM pg_proc WHERE oid >= 16384 AND proname IN ('abs', 'ifnull', 'now', 'utc_timestamp'))))
    AND EXISTS (
        SELECT FROM pg_index
        WHERE indrelid = c.oid AND indisunique AND indisvalid AND indimmediate
            AND indnkeyatts = 1 AND indkey[0] = k.attnum AND indcollation[0] = k.attcollation)
    AND NOT EXISTS (
        SELECT FROM pg_index AS i
        LEFT JOIN pg_attribute AS a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey)
        WHERE i.indrelid = c.oid AND (i.indisunique OR i.indisexclusion)
            AND (i.indexprs IS NOT NULL OR i.indpred IS NOT NULL OR a.attgenerated <> ''
                OR CAST(lower(a.attname) AS name) IN (:assigned)));
