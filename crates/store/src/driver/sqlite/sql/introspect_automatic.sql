-- Purpose: lists the columns that the database sets itself. SQLite has no ON UPDATE, and its generated columns cannot be mapped.
-- Locks: none.
SELECT '' AS name, '' AS extra, '' AS expression WHERE FALSE;
