-- Purpose: configures each new connection in consign's pools.
-- Locks: switching to WAL locks the whole file briefly, once.
-- Why: in WAL mode, readers and the writer do not block each other. FULL makes each COMMIT durable: with NORMAL, a power cut
--   could lose the marker of a message that was already acknowledged.
PRAGMA journal_mode = WAL;
PRAGMA synchronous = FULL;
