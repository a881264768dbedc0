//! Queries for test setup and assertions, on MySQL, PostgreSQL or SQLite.

use std::hash::{DefaultHasher, Hash, Hasher};

use std::time::Duration;

use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, MySqlPool, PgPool, Row, SqlitePool, raw_sql};

use crate::waiting::{QUICKLY, poll};

/// A test's own connections to a database, which bypass the code under test.
#[derive(Clone)]
pub enum Sql {
    /// A MySQL or MariaDB database.
    MySql(MySqlPool),
    /// A PostgreSQL database.
    Postgres(PgPool),
    /// A SQLite file.
    Sqlite(SqlitePool),
}

impl Sql {
    /// Runs one or more statements and returns the number of affected rows, or the database's error message.
    pub async fn attempt(&self, sql: &str) -> Result<u64, String> {
        let statements = raw_sql(AssertSqlSafe(sql));
        let affected = match self {
            Self::MySql(pool) => statements.execute(pool).await.map(|done| done.rows_affected()),
            Self::Postgres(pool) => statements.execute(pool).await.map(|done| done.rows_affected()),
            Self::Sqlite(pool) => statements.execute(pool).await.map(|done| done.rows_affected()),
        };
        affected.map_err(|error| error.to_string())
    }

    /// Runs one or more statements that must succeed.
    pub async fn run(&self, sql: &str) {
        self.attempt(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    /// Returns all rows of a query, with every value as text. Booleans are 0 or 1 on every database.
    pub async fn rows(&self, sql: &str) -> Vec<Vec<Option<String>>> {
        fn cells<R: Row>(row: &R) -> Vec<Option<String>>
        where
            usize: sqlx::ColumnIndex<R>,
            for<'r> Option<String>: sqlx::Decode<'r, R::Database>,
        {
            (0..row.len())
                .map(|column| row.try_get_unchecked(column).expect("a value is not UTF-8"))
                .collect()
        }
        fn like_mysql(row: &PgRow) -> Vec<Option<String>> {
            let convert = |(column, text)| match (row.try_get::<bool, _>(column), row.try_get(column)) {
                (Ok(flag), _) => Some(u8::from(flag).to_string()),
                (_, Ok(bytes)) => Some(String::from_utf8(bytes).expect("a value is not UTF-8")),
                _ => text,
            };
            cells(row).into_iter().enumerate().map(convert).collect()
        }
        let query = raw_sql(AssertSqlSafe(sql));
        let rows = match self {
            Self::MySql(pool) => query.fetch_all(pool).await.map(|rows| rows.iter().map(cells).collect()),
            Self::Postgres(pool) => {
                query.fetch_all(pool).await.map(|rows| rows.iter().map(like_mysql).collect())
            }
            Self::Sqlite(pool) => query.fetch_all(pool).await.map(|rows| rows.iter().map(cells).collect()),
        };
        rows.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Returns the first column of every row, which must not be NULL.
    pub async fn lines(&self, sql: &str) -> Vec<String> {
        let first =
            |mut row: Vec<Option<String>>| row.remove(0).unwrap_or_else(|| panic!("{sql}: returned NULL"));
        self.rows(sql).await.into_iter().map(first).collect()
    }

    /// Returns the single value of a query as text, or `None` if it is NULL or there is no row.
    pub async fn text(&self, sql: &str) -> Option<String> {
        let value = match self {
            Self::Postgres(_) => format!("({sql})"),
            Self::MySql(_) | Self::Sqlite(_) => format!("CAST(({sql}) AS CHAR)"),
        };
        self.rows(&format!("SELECT {value}")).await.remove(0).remove(0)
    }

    /// Returns the single value of a query, which must be an integer.
    pub async fn number(&self, sql: &str) -> i64 {
        let lines = self.lines(sql).await;
        let number = if let [line] = &lines[..] { line.parse().ok() } else { None };
        number.unwrap_or_else(|| panic!("{sql}: expected one integer, got {lines:?}"))
    }

    /// Returns the single value of a query cast to an integer, or 0 if it is NULL or there is no row.
    pub async fn number_or_zero(&self, sql: &str) -> i64 {
        if let Self::Postgres(_) = self {
            // PostgreSQL has no cast that accepts both booleans and fractions.
            let text = self.text(sql).await.unwrap_or_else(|| "0".into());
            let Ok(number) = text.parse() else {
                return self.number(&format!("SELECT ({sql})::numeric::bigint")).await;
            };
            return number;
        }
        self.number(&format!("SELECT COALESCE(CAST(({sql}) AS SIGNED INTEGER), 0)")).await
    }

    /// Waits until [`Sql::number_or_zero`] returns `wanted`.
    pub async fn until(&self, deadline: Duration, sql: &str, wanted: i64) {
        let mut last = None;
        let reached = poll(deadline, QUICKLY, async || {
            last = Some(self.number_or_zero(sql).await);
            last.filter(|&number| number == wanted)
        });
        assert!(reached.await.is_some(), "{sql}: expected {wanted} within {deadline:?}, last got {last:?}");
    }
}

/// Identifies a table layout for all processes of this test binary. Another build may create other tables.
pub(crate) fn layout_id(layout: &str) -> String {
    let built_at = std::env::current_exe().and_then(|binary| binary.metadata()?.modified());
    let mut hasher = DefaultHasher::new();
    (layout, built_at.expect("cannot read the date of the test binary")).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}
