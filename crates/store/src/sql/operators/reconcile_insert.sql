-- Purpose: records the result of a reconciliation run.
-- Locks: the row.
-- Guards: the primary key: if two runs finish at once, one is recorded completely and the other not at all.
INSERT INTO "consign_reconcile" (
    "check_name", "run", "finished_at", "left_keys", "right_keys", "missing", "extra", "different", "unjudged", "failure"
)
VALUES (:check, :run, @utc_now, :left, :right, :missing, :extra, :different, :unjudged, :failure);
