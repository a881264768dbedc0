-- Purpose: marks the listed rows of a source table as `sent` or `failed`, or records a failed attempt while `retrying` them.
-- Needs: source_table
-- Locks: the rows.
-- Index: the key on the id.
-- Guards: the rows have unchanged content, and are pending or failed. A row that another program has sent, claimed or cancelled
--   is left as it is. `fenced` requires the leader's lease.
UPDATE @source_table
-- ? sent: SET @set_sent
-- ? failed: SET @set_failed
-- ? retrying: SET @set_retrying
WHERE @is_listed
-- ? key_index: AND @recheck((@is_pending OR @is_failed))
-- ? !key_index: AND (@is_pending OR @is_failed)
-- ? sql_checksum: AND @source_checksum IN (:checksums)
-- ? fenced: AND @is_leader
;
