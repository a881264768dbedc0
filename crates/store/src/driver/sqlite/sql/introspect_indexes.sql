-- Purpose: lists the indexes of a table, with their columns and collations.
-- Locks: none.
SELECT list."name",
    list."unique",
    list."partial",
    part."name",
    part."coll"
FROM pragma_index_list(?, COALESCE(?, 'main')) AS list
JOIN pragma_index_xinfo(list."name", COALESCE(?, 'main')) AS part
WHERE part."key" = 1
ORDER BY list."seq", part."seqno";
