-- Purpose: lists the enabled triggers that run before a row is updated (bits 1, 2 and 16 of tgtype), with their source.
-- Locks: none.
-- Why: PL/pgSQL assigns without the word SET, which the caller looks for. Comments may precede an assignment.
SELECT t.tgname AS name,
    regexp_replace(p.prosrc,
        '(\m(begin|then|else|loop)\M|;)(\s|-{2}[^\n]*\n|/\*([^*]|\*+[^*/])*\*+/)*new\.', '\1; SET NEW.', 'gi') AS body
FROM pg_trigger AS t
JOIN pg_proc AS p ON p.oid = t.tgfoid
WHERE t.tgrelid = to_regclass(:table)
    AND t.tgtype & 19 = 19
    AND t.tgenabled IN ('O', 'A');
