-- Purpose: the body of a DO statement that adds the trigger which wakes a sleeping relay, if the outbox can have it.
-- Locks: the table against writes, if it gets the trigger.
-- Why: the trigger never waits. It fires for every statement that makes a row due, and not for claims or for SENT. Migration
--   tools read this text, so no line ends with a semicolon, and it has no percent sign, colon or question mark.
DECLARE outbox OID DEFAULT to_regclass({table}); BEGIN IF @can_add_wake_trigger(outbox)
THEN BEGIN CREATE FUNCTION "consign_wake"() RETURNS trigger LANGUAGE plpgsql AS {function}; EXCEPTION
WHEN duplicate_function THEN NULL; END; CREATE TRIGGER consign_wake
AFTER INSERT OR UPDATE OF "available_at" ON "outbox_event"
FOR EACH STATEMENT EXECUTE FUNCTION "consign_wake"(); END IF; END
