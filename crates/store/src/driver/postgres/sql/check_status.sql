-- Purpose: checks that the status column can store every status; see catalog_macros.sql. Relays refuse a table that fails,
--   because the server rejects every statement that names such a status.
-- Locks: none.
-- Why: a CHECK constraint counts only if it is a plain list of values.
WITH @checked, word AS (
    SELECT * FROM unnest(ARRAY['NEW', 'SENDING', 'SENT', 'DEAD', 'DISCARDED']) AS word
), status AS (
    SELECT *, type IN ('text', 'varchar', 'bpchar', 'citext') AS is_text FROM col WHERE standard = 'status'
)
SELECT 'outbox-status-words' AS code, 'error' AS severity, subject,
    format('the type %s lacks %s, so relays cannot write every status', declared, string_agg(word, ', ')) AS text,
    'map them to existing labels in `statuses` of this outbox, or add them: '
        || string_agg(format('ALTER TYPE %s ADD VALUE %L', declared, word), '; ') AS fix
FROM status, word
WHERE is_enum AND NOT EXISTS (SELECT FROM pg_enum WHERE enumtypid = type_oid AND enumlabel = word)
GROUP BY subject, declared
UNION ALL
SELECT 'outbox-column-short', 'error', subject,
    format('the type %s is too short for %s', declared, string_agg(word, ', ')), retype || 'TEXT'
FROM status, word
WHERE is_text AND modifier > 0 AND length(word) > modifier - 4
GROUP BY subject, declared, retype
UNION ALL
SELECT 'outbox-status-words', 'error', subject,
    format('the column''s type is %s, which cannot store %s', declared, string_agg(word, ', ')),
    CASE WHEN is_number THEN @text(:numbers) ELSE @text(:another_column) END
FROM status, word, LATERAL (SELECT type IN ('int2', 'int4', 'int8', 'numeric') AS is_number) AS own
WHERE NOT (is_enum OR is_text OR is_number AND word ~ '^-{0,1}[0-9]+$')
GROUP BY subject, declared, is_number
UNION ALL
SELECT 'outbox-status-words', 'error', status.subject,
    format('the constraint %s rejects %s, so relays cannot write every status', conname, string_agg(word, ', ')),
    format('map them to allowed values in `statuses` of this outbox, or: ALTER TABLE %s DROP CONSTRAINT %I', quoted, conname)
FROM status, word, target, pg_constraint AS c, pg_get_constraintdef(c.oid) AS definition
WHERE is_text AND conrelid = target.id AND contype = 'c' AND conkey = ARRAY[number]
    AND definition ~ '^CHECK \(+[^()]+(\)::text){0,1} = ANY \(+ARRAY\[[^]]*\][][():a-z]*$'
    AND strpos(definition, quote_literal(word)) = 0
GROUP BY status.subject, quoted, conname;
