-- Purpose: MySQL's and MariaDB's spellings of the operators' macros.
-- Why: MySQL does not seek with a comparison of rows. Without the index, sorting rows with large payloads fails (error 1038), so
--   a subquery reads them. MariaDB's UUID type sorts some versions by their last group, so no range holds a prefix.

-- @define seek(direction, time, id)
("available_at" {direction} {time} OR ("available_at" = {time} AND "event_id" {direction} {id}))
-- @define seek_through(time, id)
("available_at" < {time} OR ("available_at" = {time} AND "event_id" <= {id}))
-- @define id_between(first, last)
"event_id" BETWEEN {first} AND {last} -- ? !id_uuid
-- ? id_uuid: TRUE
-- @define exact(text)
CONVERT({text} USING utf8mb4) COLLATE utf8mb4_bin
-- @define unsorted(value)
(SELECT MAX({value}) FROM "outbox_event" AS shown WHERE shown."event_id" = listed."event_id")

-- @define cell_bits(column)
NULL, @text(CAST({column} AS UNSIGNED))
-- @define cell_timestamp(column)
@text(UNIX_TIMESTAMP({column})), @text({column})
