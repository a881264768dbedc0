-- Purpose: MySQL's and MariaDB's spellings of the outbox macros.
-- Why: OCTET_LENGTH converts a JSON value to text, while its storage size is known.

-- @define is_small(payload)
-- ? json: JSON_STORAGE_SIZE({payload}) <= 4096
-- ? !json: OCTET_LENGTH({payload}) <= 4096
