-- Purpose: marks HTTP calls as in doubt, each with its attempt's token, just before they are sent. An id may occur only once.
-- Locks: an advisory lock on a hash of each id, and its row, in the order of the list. Waits for a settle that is finishing one
--   of these calls.
-- Guards: a row that is already in doubt is unchanged. The caller then reads back the tokens, followed by the results.
-- Why: no read waits for an uncommitted row. Without the advisory lock, two outboxes that use the same id concurrently would
--   miss each other's records, and send different requests with the same idempotency key.
INSERT INTO "consign_effect_doubt" AS stored
    ("event_id", "outbox", "destination", "token", "quiet_since", "digest", "doubtful_since")
SELECT new_call.id, :outbox, new_call.destination, new_call.token, @after(@utc_now, new_call.micros), new_call.digest, @utc_now
FROM (VALUES
-- @row
    (:id, :destination, :token, @integer(:within), :digest)
-- @end
) AS new_call (id, destination, token, micros, digest)
CROSS JOIN LATERAL pg_advisory_xact_lock(
    hashtextextended(new_call.id, @integer(CAST(to_regclass('consign_effect_doubt') AS OID))))
@upsert("event_id", "outbox")
    "destination" = excluded."destination",
    "token" = excluded."token",
    "quiet_since" = excluded."quiet_since",
    "digest" = excluded."digest",
    "doubtful_since" = excluded."doubtful_since"
WHERE stored."doubtful_since" IS NULL;
