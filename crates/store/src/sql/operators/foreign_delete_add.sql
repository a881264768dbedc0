-- Purpose: adds to the number of rows that other programs have deleted from an append-only table.
-- Locks: the table's row.
INSERT INTO "consign_foreign_delete" ("table_name", "deleted_rows", "last_seen_at") VALUES (:name, :rows, @now)
@upsert("table_name") "deleted_rows" = @old("consign_foreign_delete", "deleted_rows") + @new("deleted_rows"),
    "last_seen_at" = @new("last_seen_at");
