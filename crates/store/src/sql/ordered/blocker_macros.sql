-- Purpose: the fragments from which blockers.rs tells why an unsent `row` is not sent.

-- A claim takes postponed followers with their future due time, and short postponements leave no mark.

-- @define is_ready(row)
COALESCE({row}."status" = 'SENDING' OR {row}."available_at" <= @after(@now, :within) OR @is_wakeable({row}), FALSE)

-- Whether an attempt has ended and counted. That of a SENDING row is still running.

-- @define has_attempts(row)
COALESCE({row}."attempts" > CASE WHEN {row}."status" = 'NEW' THEN 0 ELSE 1 END, FALSE)
