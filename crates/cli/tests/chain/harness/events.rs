//! Test data: orders and their events.

use std::time::Duration;

use consign_testkit::sql::Sql;
use tokio::time::Instant;

use super::{Deployment, WAIT_LIMIT};

/// The points that each test order awards.
pub const AMOUNT: i64 = 10;

impl Deployment {
    /// Inserts one event that is due now.
    pub async fn insert_event(&self, id: &str, event_type: &str, payload: &str) {
        self.insert_event_of(1, id, event_type, payload).await;
    }

    /// Like [`Deployment::insert_event`], for the given aggregate.
    pub async fn insert_event_of(&self, aggregate: u32, id: &str, event_type: &str, payload: &str) {
        let [id, event_type, payload] = [id, event_type, payload].map(|text| self.quote(text));
        let now = self.now();
        let insert = format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES ({id}, {aggregate}, {event_type}, {payload}, 'NEW', {now}, {now})"
        );
        self.sql().run(&insert).await;
    }

    /// Returns a string literal. Unlike a bound value, a literal fits a payload column of any type on PostgreSQL.
    fn quote(&self, text: &str) -> String {
        let quoted = format!("'{}'", text.replace('\'', "''"));
        if matches!(self.sql(), Sql::MySql(_)) { quoted.replace('\\', "\\\\") } else { quoted }
    }

    /// Inserts an `OrderPaid` event that is due now. Its aggregate is the order.
    pub async fn insert_payment(&self, event_id: &str, order: u32, user: u32, amount: u32) {
        let payload = format!(r#"{{"orderId":{order},"userId":{user},"amount":{amount}}}"#);
        self.insert_event_of(order, event_id, "OrderPaid", &payload).await;
    }

    /// Inserts the events of paid orders 1 to `rows`, with the same content as [`Deployment::purchase`].
    pub async fn insert_paid_events(&self, rows: u32) {
        let mariadb = self.lines("SELECT VERSION()").await[0].contains("MariaDB");
        let limit = if mariadb { "max_recursive_iterations" } else { "cte_max_recursion_depth" };
        let insert = format!(
            "SET SESSION {limit} = 1000000;
             INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             WITH RECURSIVE number (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM number WHERE n < {rows})
             SELECT CONCAT('e-', LPAD(n, 6, '0')), n, 'OrderPaid',
                    JSON_OBJECT('orderId', n, 'userId', 7 + n % 3, 'amount', {AMOUNT}), 'NEW', NOW(6), NOW(6)
             FROM number"
        );
        self.run(&insert).await;
    }

    /// Inserts a paid order and its event `e-<order>` in one transaction. The order awards [`AMOUNT`] points to user 7, 8
    /// or 9. After an error, the transaction may still have committed.
    pub async fn purchase(&self, order: u32) -> sqlx::Result<()> {
        let mut tx = self.mysql_pool().begin().await?;
        sqlx::query("INSERT INTO purchase_order (id, status) VALUES (?, 'PAID')")
            .bind(order)
            .execute(&mut *tx)
            .await?;
        sqlx::query(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             VALUES (?, ?, 'OrderPaid', JSON_OBJECT('orderId', ?, 'userId', ?, 'amount', ?), 'NEW', NOW(6), NOW(6))",
        )
        .bind(format!("e-{order:06}"))
        .bind(order)
        .bind(order)
        .bind(7 + order % 3)
        .bind(AMOUNT)
        .execute(&mut *tx)
        .await?;
        tx.commit().await
    }

    /// Calls [`Deployment::purchase`] for each order, which must succeed.
    pub async fn purchase_all(&self, orders: impl IntoIterator<Item = u32>) {
        for order in orders {
            self.purchase(order).await.unwrap();
        }
    }

    /// Expires the 60-second lease of every claimed row.
    pub async fn expire_leases(&self) {
        let pass = "UPDATE outbox_event SET locked_until = locked_until - INTERVAL 60 SECOND WHERE status = 'SENDING'";
        // Retry, because the update can lose a deadlock against a running relay.
        let passed = async || sqlx::query(pass).execute(self.mysql_pool()).await.is_ok();
        self.eventually(Duration::from_mins(1), "the leases have expired", passed).await;
    }

    /// Gives all markers the time of the latest event. `trace` distrusts a marker that is some seconds older than its event.
    pub async fn redate_markers(&self) {
        self.run("UPDATE consumed_operation SET applied_at = (SELECT MAX(created_at) FROM outbox_event)")
            .await;
    }

    /// Inserts orders 1 to `orders` as events `e-1` and so on that were sent and applied 90 days ago. Each awarded 10
    /// points to user 7.
    pub async fn insert_history(&self, orders: u32) {
        self.run(&format!(
            "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
             SELECT CONCAT('e-', n), n, 'OrderPaid', JSON_OBJECT('orderId', n, 'userId', 7, 'amount', 10), 'SENT',
                 {{long_ago}}, {{long_ago}} FROM numbers;
             INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount, applied_at)
             SELECT 'points-award', CONCAT('order:', n, ':paid'), CONCAT('e-', n), 7, 10, {{long_ago}} FROM numbers;
             UPDATE points_account SET points = 10 * {orders} WHERE user_id = 7",
            numbers_table(orders)
        ))
        .await;
    }

    /// Makes the running consumer dead-letter the events `dead-<order>`, whose user 55 has no account. The consumer
    /// dead-letters only while other messages succeed, so this also sends orders worth 0 points, and returns their
    /// number.
    pub async fn dead_letter_orders(&self, orders: std::ops::RangeInclusive<u32>) -> u64 {
        const POLL_INTERVAL: Duration = Duration::from_millis(200);
        const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL";
        let end = Instant::now() + 3 * WAIT_LIMIT;
        let mut healthy = 0;
        for order in orders {
            let before = self.number(DEAD).await;
            self.insert_payment(&format!("dead-{order}"), order, 55, 10).await;
            while self.number(DEAD).await == before {
                assert!(Instant::now() < end, "order {order} was not dead-lettered in time");
                healthy += 1;
                self.insert_payment(&format!("healthy-{healthy}"), 900_000 + healthy, 9, 0).await;
                self.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation WHERE user_id = 9", healthy)
                    .await;
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        self.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')", 0)
            .await;
        healthy.into()
    }
}

/// Returns statements that create the table `numbers`, whose column `n` runs from 1 to `last`.
pub fn numbers_table(last: u32) -> String {
    format!(
        "DROP TABLE IF EXISTS numbers; CREATE TABLE numbers AS
         WITH RECURSIVE step (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM step WHERE n < 499)
         SELECT 500 * high.n + low.n + 1 AS n FROM step AS high, step AS low
         WHERE 500 * high.n < {last} AND 500 * high.n + low.n < {last};"
    )
}
