-- Purpose: acquires a subject (a named entry) that no process holds.
-- Locks: the row.
-- Guards: the primary key, which rejects a second holder.
INSERT INTO "consign_process" ("held_until", "facts", "subject", "holder")
VALUES (@after(@utc_now, :duration), :facts, :subject, :holder)
@unless_taken("subject");
