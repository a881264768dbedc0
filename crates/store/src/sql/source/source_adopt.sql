-- Purpose: records what was done with the rows that an append-only table had at the first start.
-- Locks: the row.
-- Index: primary key.
INSERT INTO consign_intake (outbox, existing_rows, open_terms, rows_met)
VALUES (:outbox, :existing_rows, 0, :met)
@upsert(outbox) rows_met = @old(consign_intake, rows_met) + @new(rows_met);
