-- Purpose: returns the ages of the first SENDING and NEW rows, and whether each is pending (should have been sent by now).
-- Locks: none.
-- Index: the start of each status range in `idx_pending`. See claim_select.sql about the hint.
-- Why: an untried row that is not due was delayed by its producer, so it is not pending. The limit bounds the cost of a large
--   backlog. One statement covers all statuses, since two would miss a row that is claimed between them.
@pending_rows('SENDING')
UNION ALL
@pending_rows('NEW');
