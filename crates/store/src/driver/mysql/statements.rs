//! Runs statements on MySQL, and reads their rows.

crate::driver::plain::statements!(
    sqlx::MySqlConnection,
    sqlx::mysql::MySqlRow,
    last_insert_id,
    fn unsigned(&self, column: usize) -> sqlx::Result<Option<u64>> {
        self.try_get_unchecked(column)
    }
);
