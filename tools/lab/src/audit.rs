//! Audits a side's tables and queue after its run. Both sides of a scenario get the same queries.

use serde::Serialize;

use super::database::Database;
use super::process::Paid;
use super::queue::QueueClient;
use super::sandbox::{Broker, Sandbox};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audit {
    /// Compares awarded points with paid orders.
    Effects,
    /// Compares the messages in the queue with paid orders.
    Messages,
    /// Compares the consumer's copy of each order with the original.
    Copies,
    /// Compares the provider's ledger with paid orders.
    Charges,
    /// Compares the orders that an API created with the responses that its client received.
    Requests,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Found {
    /// Operations that were neither applied nor recorded as failed.
    pub lost: i64,
    /// Operations that were applied more than once.
    pub doubled: i64,
    /// Operations without a committed order, and values that do not match.
    pub wrong: i64,
}

/// One of the counts of [`Found`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defect {
    Lost,
    Doubled,
    Wrong,
}

impl Found {
    pub const fn shows(self, defect: Defect) -> bool {
        let count = match defect {
            Defect::Lost => self.lost,
            Defect::Doubled => self.doubled,
            Defect::Wrong => self.wrong,
        };
        count > 0
    }

    pub fn is_good(self) -> bool {
        self == Self::default()
    }
}

/// Counts paid orders that have no matching points entry and are not recorded as a conflict or dead letter.
const EFFECTS_LOST: &str = "
SELECT COUNT(*) FROM purchase_order
WHERE status = 'PAID'
  AND NOT EXISTS (SELECT 1 FROM points_entry
                  WHERE points_entry.order_id = purchase_order.id AND points_entry.amount = purchase_order.amount)
  AND NOT EXISTS (SELECT 1 FROM consign_conflict
                  WHERE consign_conflict.business_key = CONCAT('order:', purchase_order.id, ':paid'))
  AND NOT EXISTS (SELECT 1 FROM consign_dead_delivery
                  WHERE consign_dead_delivery.business_key = CONCAT('order:', purchase_order.id, ':paid'))";
const EFFECTS_DOUBLED: &str = "SELECT COUNT(*) - COUNT(DISTINCT order_id) FROM points_entry";
/// Counts entries without an order, and accounts whose balance differs from the sum of their entries.
const EFFECTS_WRONG: &str = "
SELECT (SELECT COUNT(*) FROM points_entry
        WHERE NOT EXISTS (SELECT 1 FROM purchase_order
                          WHERE purchase_order.id = points_entry.order_id AND status = 'PAID'))
     + (SELECT COUNT(*) FROM points_account
        WHERE points <> COALESCE((SELECT SUM(amount) FROM points_entry
                                  WHERE points_entry.user_id = points_account.user_id), 0))";

const MESSAGES_LOST: &str = "
SELECT COUNT(*) FROM purchase_order
WHERE status = 'PAID'
  AND NOT EXISTS (SELECT 1 FROM arrived_message WHERE arrived_message.order_id = purchase_order.id)";
const MESSAGES_DOUBLED: &str = "SELECT COUNT(*) - COUNT(DISTINCT order_id) FROM arrived_message";
const MESSAGES_WRONG: &str = "
SELECT COUNT(*) FROM arrived_message
WHERE NOT EXISTS (SELECT 1 FROM purchase_order
                  WHERE purchase_order.id = arrived_message.order_id AND status = 'PAID')";

const COPIES_LOST: &str = "
SELECT COUNT(*) FROM purchase_order
WHERE NOT EXISTS (SELECT 1 FROM order_copy WHERE order_copy.order_id = purchase_order.id)";
const COPIES_WRONG: &str = "
SELECT COUNT(*) FROM order_copy
JOIN purchase_order ON purchase_order.id = order_copy.order_id
WHERE order_copy.version <> purchase_order.version OR order_copy.amount <> purchase_order.amount";

/// The client wants exactly one order, and stores the response that it receives in `order_copy`.
const REQUESTS_LOST: &str =
    "SELECT NOT EXISTS (SELECT 1 FROM order_copy JOIN purchase_order ON id = order_id)";

const REQUESTS_DOUBLED: &str = "SELECT COUNT(*) - COUNT(DISTINCT version) FROM purchase_order";

impl Audit {
    pub async fn take(self, sandbox: &Sandbox) -> anyhow::Result<Found> {
        let database = Database::open(&sandbox.store).await?;
        let found = self.query(sandbox, &database).await;
        database.close().await;
        found
    }

    async fn query(self, sandbox: &Sandbox, database: &Database) -> anyhow::Result<Found> {
        let count = async |sql| database.number(sql, &[]).await;
        Ok(match self {
            Self::Effects => Found {
                lost: count(EFFECTS_LOST).await?,
                doubled: count(EFFECTS_DOUBLED).await?,
                wrong: count(EFFECTS_WRONG).await?,
            },
            Self::Requests => Found {
                lost: count(REQUESTS_LOST).await?,
                doubled: count(REQUESTS_DOUBLED).await?,
                wrong: count(COPIES_WRONG).await?,
            },
            Self::Messages | Self::Charges => {
                if self == Self::Charges {
                    for order in sandbox.provider().await?.ledger("SELECT order_id FROM charge").await? {
                        arrived(database, "charge", order).await?;
                    }
                } else {
                    collect(sandbox, database).await?;
                }
                Found {
                    lost: count(MESSAGES_LOST).await?,
                    doubled: count(MESSAGES_DOUBLED).await?,
                    wrong: count(MESSAGES_WRONG).await?,
                }
            }
            Self::Copies => {
                Found { lost: count(COPIES_LOST).await?, doubled: 0, wrong: count(COPIES_WRONG).await? }
            }
        })
    }
}

/// Copies the queue's messages into a table, so that SQL can join them.
async fn collect(sandbox: &Sandbox, database: &Database) -> anyhow::Result<()> {
    let queue = QueueClient::open(sandbox, database, None).await?;
    if let Broker::RocketMq(_) = &sandbox.broker {
        for message in queue.topic()?.stored().await? {
            let id = message.message_id().unwrap_or_default();
            let order = Paid::read(&message.body)?.order_id;
            arrived(database, id, order).await?;
        }
        return Ok(());
    }
    while let Some(delivery) = queue.next().await? {
        let order = Paid::read(&delivery.body)?.order_id;
        arrived(database, &delivery.id, order).await?;
        queue.ack(delivery).await?;
    }
    Ok(())
}

async fn arrived(database: &Database, id: &str, order: i64) -> anyhow::Result<()> {
    let sql = "INSERT INTO arrived_message (message_id, order_id) VALUES (?, ?)";
    database.execute(sql, &[id.into(), order.into()]).await.map(drop)
}
