-- Purpose: the body of the function in wake_trigger.sql.
-- Locks: the sleep lock in shared mode, or else the lock by which notifying transactions notice each other. It waits for neither.
BEGIN IF NOT pg_catalog.pg_try_advisory_xact_lock_shared(@sleep_lock(TG_RELID))
    THEN PERFORM pg_catalog.pg_notify(pg_catalog.concat('consign_wake_', TG_RELID),
        CASE WHEN pg_catalog.pg_try_advisory_xact_lock(@notifying_lock(TG_RELID)) THEN '' ELSE 'overlap' END); END IF; RETURN NULL; END
