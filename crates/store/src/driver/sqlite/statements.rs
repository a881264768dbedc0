//! Runs statements on SQLite, and reads their rows.

crate::driver::plain::statements!(sqlx::SqliteConnection, sqlx::sqlite::SqliteRow, last_insert_rowid);
