-- Purpose: the fragments that statements on consign_idempotency share.

-- The oldest :limit requests that are older than :age. Each driver spells @where_oldest_requests, which limits an UPDATE or a
-- DELETE to them.

-- @define oldest_requests(spent)
"spent" = {spent} AND "created_at" < @before(@utc_now, :age) ORDER BY "created_at" LIMIT :limit

-- Makes a read fail at once if the row's request is in progress, in a database that can lock uncommitted rows.

-- @define unless_in_progress
