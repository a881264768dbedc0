-- Purpose: PostgreSQL's spellings of the macros for idempotent requests.
-- Why: ARRAY runs the subquery once. SKIP LOCKED lets concurrent purges take different rows.

-- @define where_oldest_requests(spent)
WHERE ctid = ANY (ARRAY(SELECT ctid FROM "consign_idempotency" WHERE @oldest_requests({spent}) @skip_locked))
