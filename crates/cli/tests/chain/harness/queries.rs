//! Runs SQL in a deployment's database, and waits for conditions.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_testkit::sql::Sql;
use consign_testkit::waiting::poll;

use super::Deployment;

impl Deployment {
    /// Returns the SQL expression for the current time.
    pub fn now(&self) -> &'static str {
        match self.sql() {
            Sql::MySql(_) => "NOW(6)",
            Sql::Postgres(_) => "now()",
            Sql::Sqlite(_) => "strftime('%Y-%m-%d %H:%M:%f000', 'now')",
        }
    }

    /// Runs statements, replacing `{now}` with the current time and `{long_ago}` with the time 90 days ago.
    pub async fn run(&self, statements: &str) {
        let long_ago = match self.sql() {
            Sql::MySql(_) => "(NOW(6) - INTERVAL 90 DAY)",
            Sql::Postgres(_) => "(now() - INTERVAL '90 days')",
            Sql::Sqlite(_) => "strftime('%Y-%m-%d %H:%M:%f000', 'now', '-90 days')",
        };
        let object =
            if matches!(self.sql(), Sql::Postgres(_)) { "json_build_object(" } else { "JSON_OBJECT(" };
        let statements = statements.replace("JSON_OBJECT(", object);
        self.sql().run(&statements.replace("{now}", self.now()).replace("{long_ago}", long_ago)).await;
    }

    /// Returns the single value of a query, or 0 if it is NULL.
    pub async fn number(&self, query: &str) -> i64 {
        self.sql().number_or_zero(query).await
    }

    /// Returns the first column of every row as text.
    pub async fn lines(&self, query: &str) -> Vec<String> {
        self.sql().lines(query).await
    }

    /// Returns the first value of the first row as text, or an empty string for NULL.
    pub async fn first_value(&self, query: &str) -> String {
        let mut rows = self.sql().rows(query).await;
        assert!(!rows.is_empty(), "{query} returned no row");
        rows[0].remove(0).unwrap_or_default()
    }

    /// Returns the number of outbox rows with this status.
    pub async fn count_status(&self, status: &str) -> i64 {
        self.number(&count_query(status)).await
    }

    pub async fn points(&self, user: u64) -> i64 {
        self.number(&format!("SELECT points FROM points_account WHERE user_id = {user}")).await
    }

    /// Returns the actor, action and detail of every audit log entry, oldest first.
    pub async fn audit_log(&self) -> Vec<(String, String, String)> {
        let rows = self
            .sql()
            .rows("SELECT actor, action, COALESCE(detail, '') FROM consign_audit ORDER BY id")
            .await;
        let cell = |row: &[Option<String>], column: usize| row[column].clone().unwrap();
        rows.iter().map(|row| (cell(row, 0), cell(row, 1), cell(row, 2))).collect()
    }

    /// Returns the payloads by event id, as the database formats them.
    pub async fn payloads(&self) -> BTreeMap<String, String> {
        let rows = sqlx::query_as("SELECT event_id, CAST(payload AS CHAR) FROM outbox_event");
        rows.fetch_all(self.mysql_pool()).await.unwrap().into_iter().collect()
    }

    /// Waits until `condition` holds. Polling slows down over time, because a check may count rows or start a process.
    pub async fn eventually(&self, deadline: Duration, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        let held = poll(deadline, Duration::from_millis(400), async || condition().await.then_some(())).await;
        assert!(held.is_some(), "timed out after {deadline:?} waiting for: {what}");
    }

    /// Waits until a query returns `wanted`.
    pub async fn until(&self, deadline: Duration, query: &str, wanted: impl Into<i64>) {
        let wanted = wanted.into();
        let mut last = None;
        let reached = poll(deadline, Duration::from_millis(100), async || {
            last = Some(self.number(query).await);
            last.filter(|&number| number == wanted)
        });
        assert!(reached.await.is_some(), "{query}: expected {wanted} within {deadline:?}, last got {last:?}");
    }

    /// Waits until a query returns `least` or more.
    pub async fn until_at_least(&self, deadline: Duration, query: &str, least: impl Into<i64>) {
        let least = least.into();
        let what = format!("{query} returns at least {least}");
        self.eventually(deadline, &what, async || self.number(query).await >= least).await;
    }

    /// Waits until exactly `rows` outbox rows have this status.
    pub async fn until_status(&self, deadline: Duration, status: &str, rows: impl Into<i64>) {
        self.until(deadline, &count_query(status), rows).await;
    }

    /// Waits until exactly `rows` outbox rows are SENT.
    pub async fn until_sent(&self, deadline: Duration, rows: impl Into<i64>) {
        self.until_status(deadline, "SENT", rows).await;
    }

    /// Waits until more than `rows` outbox rows are SENT.
    pub async fn until_sent_beyond(&self, deadline: Duration, rows: i64) {
        self.until_at_least(deadline, &count_query("SENT"), rows + 1).await;
    }
}

fn count_query(status: &str) -> String {
    format!("SELECT COUNT(*) FROM outbox_event WHERE status = '{status}'")
}
