-- Purpose: samples the first SENDING and NEW rows with their last errors, to find stuck events. Failed events are found among the
--   NEW rows by `later` (the rows due next) and, during a backlog, by `recent` (the rows that became due last).
-- Locks: none.
-- Index: `idx_pending`, at most LIMIT entries for each status. See claim_select.sql about the hint.
-- Why: one statement covers all statuses, since two would miss a row that is claimed between them. A requeued row still has the
--   error for which it was dead-lettered, which no longer applies.
@sampled_rows('SENDING') UNION ALL -- ? !later !recent
@sampled_rows('NEW');
