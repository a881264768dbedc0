//! The demo's final audit. Every figure comes from a query on the databases.
//!
//! The orders database has two others attached: `queue` is the broker's, and `points` the consumers'. The queue `tap`
//! has no consumer, and keeps a copy of every published message.
//!
//! The queries use two views. `dead_order` has the dead letters that were not requeued, and `reprocessed` the
//! conflicts that an operator has chosen to apply.

use std::time::Duration;

use consign_operations::output::{self, Table};
use serde_json::json;
use sqlx::SqlitePool;

use super::world::{TAP, World};

#[derive(Debug)]
pub struct DemoAudit {
    pub orders: i64,
    /// Older orders that `--serve` checked and deleted. The other figures do not include them.
    purged: i64,
    pub events: i64,
    pub sent: i64,
    pub dead: i64,
    /// Messages that the broker accepted, including duplicates.
    pub delivered: i64,
    delivered_events: i64,
    points: Consumed,
    sms: Consumed,
    balance_wrong: i64,
    /// Events that were never published, plus orders that a consumer neither applied nor dead-lettered.
    pub lost: i64,
    /// Effects that were applied more than once, plus accounts with a wrong balance.
    pub doubled: i64,
}

/// The figures of one consumer.
#[derive(Debug)]
struct Consumed {
    applied: i64,
    duplicates: i64,
    conflicts: i64,
    dead_letters: i64,
    lost: i64,
    doubled: i64,
}

impl DemoAudit {
    /// Queries the databases after all processes have stopped.
    pub async fn take(world: &World) -> anyhow::Result<Self> {
        let connection = world.connection();
        let count = async |sql: &'static str| query_number(connection, sql).await;

        let points = audit_consumer(connection, "points-award", "points_entry").await?;
        let sms = audit_consumer(connection, "sms", "sms_message").await?;
        let never_published = count(
            "SELECT COUNT(*) FROM outbox_event AS event WHERE NOT EXISTS
             (SELECT 1 FROM queue.consign_queue_message AS copy
              WHERE copy.queue = 'tap' AND copy.message_id = event.event_id)",
        )
        .await?;
        let balance_wrong = count(
            "SELECT COUNT(*) FROM points.points_account AS account WHERE points <>
             (SELECT COALESCE(SUM(amount), 0) FROM
              (SELECT user_id, amount FROM purchase_order WHERE id IN (SELECT order_id FROM points_entry)
               UNION ALL SELECT user_id, amount FROM reprocessed WHERE consumer_name = 'points-award')
              WHERE user_id = account.user_id)",
        )
        .await?;

        Ok(Self {
            orders: count("SELECT COUNT(*) FROM purchase_order").await?,
            purged: count("SELECT COALESCE(MAX(id), 0) - COUNT(*) FROM purchase_order").await?,
            events: count("SELECT COUNT(*) FROM outbox_event").await?,
            sent: count("SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'").await?,
            dead: count("SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'").await?,
            delivered: count("SELECT COUNT(*) FROM queue.consign_queue_message WHERE queue = 'tap'").await?,
            delivered_events: count(
                "SELECT COUNT(DISTINCT message_id) FROM queue.consign_queue_message WHERE queue = 'tap'",
            )
            .await?,
            lost: never_published + points.lost + sms.lost,
            doubled: points.doubled + sms.doubled + balance_wrong,
            points,
            sms,
            balance_wrong,
        })
    }

    pub const fn dead_letters(&self) -> i64 {
        self.points.dead_letters + self.sms.dead_letters
    }

    pub fn json(&self) -> serde_json::Value {
        json!({
            "produced": self.events, "orders": self.orders, "events": self.events, "sent": self.sent,
            "dead": self.dead, "delivered": self.delivered, "purged_orders": self.purged,
            "applied": self.points.applied, "duplicates": self.points.duplicates,
            "conflicts": self.points.conflicts, "lost": self.lost, "doubled": self.doubled,
            "consumers": [self.points.json("points-award"), self.sms.json("sms")],
        })
    }

    /// Prints the figures. `kills` are those of relays and of consumers.
    pub fn print(&self, kills: (u32, u32), elapsed: Duration) -> std::io::Result<()> {
        if self.purged > 0 {
            output::print(format!(
                "Not shown: {} older orders that were checked and deleted\n\n",
                self.purged
            ))?;
        }
        let mut committed = Table::new(["orders", "events", "sent", "dead"]);
        committed.row([self.orders, self.events, self.sent, self.dead].map(|number| number.to_string()));
        output::print(format!(
            "Step 1: orders and their events, committed to the outbox together\n{committed}\n"
        ))?;

        let mut published = Table::new(["events", "messages", "duplicates"]);
        let repeated = self.delivered - self.delivered_events;
        published.row([self.delivered_events, self.delivered, repeated].map(|number| number.to_string()));
        output::print(format!(
            "Step 2: published to the broker (counted in the audit queue {TAP:?})\n{published}\n"
        ))?;

        let mut consumed =
            Table::new(["consumer", "applied", "duplicates", "conflicts", "dead letters", "lost", "doubled"]);
        for (name, figures) in [("points-award", &self.points), ("sms", &self.sms)] {
            let Consumed { applied, duplicates, conflicts, dead_letters, lost, doubled } = figures;
            let numbers = [applied, duplicates, conflicts, dead_letters, lost, doubled].map(i64::to_string);
            consumed.row(std::iter::once(name.to_owned()).chain(numbers));
        }
        output::print(format!("Step 3: applied by the consumers\n{consumed}\n"))?;

        output::print(format!(
            "kills: {} of relays and {} of consumers in {:.1} s; wrong balances: {}\nlost {}, doubled {}\n",
            kills.0,
            kills.1,
            elapsed.as_secs_f64(),
            self.balance_wrong,
            self.lost,
            self.doubled
        ))
    }
}

impl Consumed {
    fn json(&self, name: &str) -> serde_json::Value {
        json!({
            "name": name, "applied": self.applied, "duplicates": self.duplicates,
            "conflicts": self.conflicts, "dead_letters": self.dead_letters, "lost": self.lost,
            "doubled": self.doubled,
        })
    }
}

async fn query_number(connection: &SqlitePool, sql: &'static str) -> anyhow::Result<i64> {
    Ok(sqlx::query_scalar(sql).fetch_one(connection).await?)
}

/// Audits one consumer. `effects` is a constant table name, so it is safe to put into the SQL.
async fn audit_consumer(connection: &SqlitePool, consumer: &str, effects: &str) -> anyhow::Result<Consumed> {
    let count = async |sql: String| -> anyhow::Result<i64> {
        Ok(sqlx::query_scalar(sqlx::AssertSqlSafe(sql)).bind(consumer).fetch_one(connection).await?)
    };

    // `count` always binds the consumer's name as `?1`, so this query mentions it too.
    let applied = count(format!("SELECT COUNT(*) FROM points.{effects} WHERE ?1 <> ''")).await?;
    // Messages whose content matches the marker. One per key was applied, and the rest are duplicates.
    let same = count(
        "SELECT COUNT(*) FROM queue.consign_queue_message AS copy
         JOIN points.consumed_operation AS marker
           ON marker.business_key = 'order:' || json_extract(CAST(copy.body AS TEXT), '$.orderId') || ':paid'
         WHERE copy.queue = 'tap' AND marker.consumer_name = ?1
           AND marker.user_id = json_extract(CAST(copy.body AS TEXT), '$.userId')
           AND marker.amount = json_extract(CAST(copy.body AS TEXT), '$.amount')"
            .into(),
    )
    .await?;

    let conflicts =
        count("SELECT COUNT(*) FROM points.consign_conflict WHERE consumer_name = ?1".into()).await?;
    let dead_letters = count("SELECT COUNT(*) FROM dead_order WHERE consumer_name = ?1".into()).await?;
    let lost = count(format!(
        "SELECT COUNT(*) FROM purchase_order WHERE id NOT IN (SELECT order_id FROM points.{effects})
         AND id NOT IN (SELECT order_id FROM dead_order WHERE consumer_name = ?1)"
    ))
    .await?;
    // An operator who reprocesses a conflict applies an order again on purpose, so that does not count.
    let doubled = count(format!(
        "SELECT COALESCE(SUM(times - 1), 0) FROM
         (SELECT COUNT(*) - (SELECT COUNT(*) FROM reprocessed WHERE consumer_name = ?1 AND order_id = effect.order_id)
          AS times FROM points.{effects} AS effect GROUP BY order_id) WHERE times > 1"
    ))
    .await?;

    Ok(Consumed { applied, duplicates: same - applied, conflicts, dead_letters, lost, doubled })
}
