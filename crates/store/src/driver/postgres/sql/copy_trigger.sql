-- Purpose: the trigger that copies each new row of an append-only table into an outbox, for `consign migrate --copy-trigger`.
-- Why: it runs in the producer's transaction, so it also copies a row that the producer deletes again. The function has the
--   search path and time zone of consign's sessions, because a producer may have others. It must not fail, so headers that
--   are no JSON object become a JSON string, which makes the event a dead letter.
--   A due time after an old creation time would count as the producer's delay.
CREATE FUNCTION "copy_name"() RETURNS trigger LANGUAGE plpgsql
SET search_path FROM CURRENT SET TIME ZONE {zone} SET DateStyle = ISO AS {tag}
DECLARE
    consign_headers JSONB := jsonb_strip_nulls(jsonb_build_object({pairs}));
BEGIN
-- ? from_headers: IF lower(btrim(btrim(@text(NEW."from_headers")), {quote})) NOT IN ({empty}) THEN
-- ? from_headers:     BEGIN
-- ? from_headers:         consign_headers := CAST(NEW."from_headers" AS JSONB) || consign_headers;
-- ? from_headers:     EXCEPTION WHEN data_exception THEN
-- ? from_headers:         consign_headers := to_jsonb(@text(NEW."from_headers"));
-- ? from_headers:     END;
-- ? from_headers: END IF;
    INSERT INTO "outbox_event" ("event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "headers",
        "status", "attempts", "available_at", "created_at")
    VALUES (NEW."from_id", NEW."from_aggregate_type", NEW."from_aggregate_id", COALESCE(@text(NEW."from_type"), ''),
        NEW."from_payload", -- ? from_bytes
        convert_to(@text(NEW."from_payload"), 'UTF8'), -- ? !from_bytes !json !text_payload
        CAST(NEW."from_payload" AS JSON), -- ? !from_bytes json
        @text(NEW."from_payload"), -- ? !from_bytes text_payload
        consign_headers, 'NEW', 0,
        LEAST(COALESCE(NEW."from_created_at", @now), @now), COALESCE(NEW."from_created_at", @now) -- ? from_created_at
        @now, @now -- ? !from_created_at
    );
    RETURN NULL;
END {tag};
CREATE TRIGGER consign_copy AFTER INSERT ON "from_table" FOR EACH ROW EXECUTE FUNCTION "copy_name"();
