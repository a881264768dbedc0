-- Purpose: returns the next page of an application table for `consign reconcile`, with each row's filter result and age.
-- Locks: none, or the row with `locked`, when an event is created from it.
-- Index: the table's key, from the end of the previous page.
-- Why: operators/walk.rs replaces the string literals with the table's columns and conditions. The filter is in the select
--   list, so that each page has the same cost however few rows match.
SELECT CASE WHEN 'chosen' THEN 1 ELSE 0 END,
    NULL, -- ? !dated
-- ? dated: @seconds_between("at", @now),
    'columns'
FROM "consumed_operation"
WHERE 'range'
ORDER BY 'key'
LIMIT 'limit'
-- ? locked: @for_update
;
