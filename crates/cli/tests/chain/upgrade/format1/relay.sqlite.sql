-- What a relay of version 7f92bc3 runs on a table with all columns: it claims a row, and marks it SENT under its token.
SELECT "event_id" AS event_id,
    octet_length("payload") AS payload_bytes,
    CAST(COALESCE("attempts", 0) AS INTEGER) AS attempts,
    COALESCE("last_outcome" = 'swept', 0) AS swept
FROM "outbox_event"
WHERE "status" = 'NEW'
    AND "available_at" <= strftime('%Y-%m-%d %H:%M:%f000', 'now')
    AND typeof("event_id") = 'text'
ORDER BY "available_at", "event_id"
LIMIT ?;

UPDATE "outbox_event"
SET "status" = 'SENDING',
    "lease_token" = ?,
    "locked_until" = strftime('%Y-%m-%d %H:%M:%f000', 'now', ?),
    "attempts" = MIN(CAST(COALESCE("attempts", 0) AS INTEGER) + 1, 2147483647)
WHERE "event_id" IN (?)
    AND "status" = 'NEW';

INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail
    , started_at
)
SELECT substr("event_id", 1, 255), "lease_token", ?, strftime('%Y-%m-%d %H:%M:%f000', 'now'), ?, ?
    , strftime('%Y-%m-%d %H:%M:%f000', "locked_until", ?)
FROM "outbox_event"
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;

UPDATE "outbox_event"
SET "status" = 'SENT',
    "lease_token" = NULL,
    "locked_until" = NULL
    , "sent_at" = strftime('%Y-%m-%d %H:%M:%f000', 'now')
    , "last_outcome" = 'confirmed'
    , "last_error" = NULL
WHERE "event_id" IN (?)
    AND "status" = 'SENDING'
    AND "lease_token" = ?;
