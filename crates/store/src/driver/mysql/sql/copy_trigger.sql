-- Purpose: the trigger that copies each new row of an append-only table into an outbox, for `consign migrate --copy-trigger`.
-- Why: it runs in the producer's transaction, so it also copies a row that the producer deletes again. It must not fail, so
--   headers that are no JSON object become a JSON string, and the relay decides whether that means no headers or a dead
--   letter. The inner patch removes the columns that are NULL, which would otherwise delete a header of the same name.
--   A due time after an old creation time would count as the producer's delay.
CREATE TRIGGER "copy_name" AFTER INSERT ON "from_table" FOR EACH ROW
    INSERT INTO "outbox_event" ("event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "headers",
        "status", "attempts", "available_at", "created_at")
    VALUES (
        NEW."from_id", -- ? !binary_id
        LOWER(INSERT(INSERT(INSERT(INSERT(HEX(NEW."from_id"), 9, 0, '-'), 14, 0, '-'), 19, 0, '-'), 24, 0, '-')), -- ? binary_id
        NEW."from_aggregate_type", NEW."from_aggregate_id", COALESCE(NEW."from_type", ''),
        NEW."from_payload", -- ? from_bytes
        CONVERT(NEW."from_payload" USING utf8mb4), -- ? !from_bytes
        JSON_OBJECT({pairs}), -- ? !from_headers
-- ? from_headers: CASE WHEN NEW."from_headers" IS NULL OR LOWER(TRIM(BOTH {quote} FROM TRIM(CONVERT(NEW."from_headers" USING utf8mb4)))) IN ({empty})
-- ? from_headers:     THEN CONVERT(JSON_OBJECT({pairs}) USING utf8mb4)
-- ? from_headers: WHEN JSON_VALID(CONVERT(NEW."from_headers" USING utf8mb4)) AND CONVERT(NEW."from_headers" USING utf8mb4) REGEXP '^[[:space:]]*[{]'
-- ? from_headers:     THEN CONVERT(JSON_MERGE_PATCH(CONVERT(NEW."from_headers" USING utf8mb4), JSON_MERGE_PATCH('{}', JSON_OBJECT({pairs}))) USING utf8mb4)
-- ? from_headers: ELSE JSON_QUOTE(CONVERT(NEW."from_headers" USING utf8mb4)) END,
        'NEW', 0,
        LEAST(COALESCE(NEW."from_created_at", @now), @now), COALESCE(NEW."from_created_at", @now) -- ? from_created_at
        @now, @now -- ? !from_created_at
    );
