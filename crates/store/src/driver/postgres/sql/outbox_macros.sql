-- Purpose: PostgreSQL's spellings of the outbox macros.
-- Why: json and jsonb have a length only as text. The stored size is known without reading the value, but it may be that of
--   a compressed value, so it can only show that a payload is large.

-- @define payload_size(payload)
-- ? json: OCTET_LENGTH(CAST({payload} AS TEXT))
-- ? !json: OCTET_LENGTH({payload})
-- @define is_small(payload)
(pg_column_size({payload}) <= 4096 AND @payload_size({payload}) <= 4096)
