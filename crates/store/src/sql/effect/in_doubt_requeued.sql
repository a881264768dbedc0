-- Purpose: records the time of an operator's requeue, in microseconds since the Unix epoch, for requeue_time.sql.
-- Locks: the rows, by primary key ascending.
-- Index: primary key.
-- Guards: no late response, whose id `request_id` would hold. The next attempt uses such a response, and sends nothing.
-- Why: the time must outlast the sweeps and retries that rewrite the event's row, and an outbox has no column for it.
UPDATE "consign_effect_doubt" @force_index(PRIMARY)
SET "request_id" = @text(@utc_epoch_micros(@utc_now))
WHERE "event_id" IN (:ids) AND "outbox" = :outbox
    AND "outcome" IS NULL;
