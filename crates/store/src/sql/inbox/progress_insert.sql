-- Purpose: records the first version that a consumer applies for each aggregate.
-- Locks: the new rows, in the given order. Waits if an open transaction has inserted the same key.
-- Guards: a taken key is reported, because it reveals a concurrent first version.
INSERT INTO "consign_progress" ("version", "state", "consumer_name", "aggregate", "updated_at")
VALUES
-- @row
(:version, :state, :consumer, :aggregate, @now)
-- @end
@unless_taken("consumer_name", "aggregate");
