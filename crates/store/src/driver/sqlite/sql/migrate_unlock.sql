-- Purpose: releases the lock of migrate_lock.sql.
-- Locks: none.
COMMIT;
