-- Purpose: reads a few rows of a source table, so that `consign init` and `consign doctor` can compare them with its settings.
-- Needs: source_table
-- Locks: none.
-- Index: for `pending` rows their index, and for the `newest` rows the key on the id. The search for `impossible` sent times
--   may read the whole table, so only `consign init` runs it.
SELECT @sampled_columns
    @integer(@epoch_micros(@now)) AS now_micros,
    @integer(CASE WHEN @is_pending THEN 1 ELSE 0 END) AS row_is_pending,
    @integer(CASE WHEN @is_sent AND @passes_filters THEN 1 ELSE 0 END) AS row_is_sent
FROM "configured_source_table" AS @source
-- ? pending: WHERE @is_pending
-- ? impossible: WHERE @is_sent AND @passes_filters AND @has_impossible_time
-- ? newest: ORDER BY @first_id_column DESC
LIMIT :limit;
