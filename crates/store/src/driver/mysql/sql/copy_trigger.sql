-- Purpose: the trigger that copies each new row of an append-only table into an outbox, for `consign migrate --copy-trigger`.
-- Why: it runs in the producer's transaction, so it also copies a row that the producer deletes again.
CREATE TRIGGER "copy_name" AFTER INSERT ON "from_table" FOR EACH ROW
    INSERT INTO "outbox_event" ("event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "headers",
        "status", "attempts", "available_at", "created_at")
    VALUES (
        NEW."from_id", -- ? !binary_id
        LOWER(INSERT(INSERT(INSERT(INSERT(HEX(NEW."from_id"), 9, 0, '-'), 14, 0, '-'), 19, 0, '-'), 24, 0, '-')), -- ? binary_id
        NEW."from_aggregate_type", NEW."from_aggregate_id", COALESCE(NEW."from_type", ''), NEW."from_payload",
        JSON_OBJECT({pairs}), -- ? !from_headers
        JSON_MERGE_PATCH(COALESCE(NEW."from_headers", '{}'), JSON_OBJECT({pairs})), -- ? from_headers
        'NEW', 0, @now, @now);
