-- Purpose: lists the latest rows of a source table in any state, with their stored types and route keys, for `consign preview`.
-- Needs: source_table
-- Locks: none.
-- Index: one on the sort columns, backwards. Without it the table is sorted, and after a timeout any rows are taken `unsorted`.
SELECT @source_id AS event_id, @kind_columns
FROM "configured_source_table" AS @source
WHERE @usable_id(@id_value) AND @passes_filters
-- ? !unsorted: ORDER BY @latest_first
LIMIT :limit;
