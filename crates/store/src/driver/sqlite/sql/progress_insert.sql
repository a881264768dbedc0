-- Purpose: records the first version that a consumer applies for each aggregate.
-- Locks: the write lock, held by the transaction.
-- Guards: a plain INSERT, so that a duplicate key reveals a concurrent first version.
INSERT INTO "consign_progress" ("version", "state", "consumer_name", "aggregate", "updated_at")
VALUES
-- @row
(?, ?, ?, ?, strftime('%Y-%m-%d %H:%M:%f000', 'now'))
-- @end
;
