-- Purpose: the trigger that copies each new row of an append-only table into an outbox, for `consign migrate --copy-trigger`.
-- Why: it runs in the producer's transaction, so it also copies a row that the producer deletes again. The function keeps its
--   creator's search path, because a producer may have another one.
CREATE FUNCTION "copy_name"() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
BEGIN
    INSERT INTO "outbox_event" ("event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "headers",
        "status", "attempts", "available_at", "created_at")
    VALUES (NEW."from_id", NEW."from_aggregate_type", NEW."from_aggregate_id", COALESCE(@text(NEW."from_type"), ''),
        NEW."from_payload", -- ? from_bytes
        convert_to(@text(NEW."from_payload"), 'UTF8'), -- ? !from_bytes !json !text_payload
        CAST(NEW."from_payload" AS JSON), -- ? !from_bytes json
        @text(NEW."from_payload"), -- ? !from_bytes text_payload
        json_build_object({pairs}), -- ? !from_headers
        COALESCE(CAST(NEW."from_headers" AS JSONB), '{}') || jsonb_build_object({pairs}), -- ? from_headers
        'NEW', 0, @now, @now);
    RETURN NULL;
END $$;
CREATE TRIGGER consign_copy AFTER INSERT ON "from_table" FOR EACH ROW EXECUTE FUNCTION "copy_name"();
