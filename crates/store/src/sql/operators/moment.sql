-- Purpose: returns the database's time minus an offset, as the cut-off of a purge or a bound of a replay.
-- Locks: none.
SELECT @printed(@before(@now, :ago));
