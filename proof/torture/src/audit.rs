//! The final audit. Lost, doubled and changed events are counted from the tables and the broker alone. The relays'
//! records of their attempts serve only to explain duplicates and overtaken events.

pub mod leader;

use std::num::NonZeroU16;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_amqp::{
    ConnectOptions, Connection, ConsumeOptions, FieldValue, Properties, Publication, Verdict,
};
use serde::Serialize;
use sqlx::QueryBuilder;
use tokio::time::Instant;

use crate::database::{Database, on_pool};
use crate::fleet::Mode;
use crate::tenants;

const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
const ROWS_PER_INSERT: usize = 500;

/// A message that the audit read from its queue or from the topic.
#[derive(Clone, Default)]
pub struct Received {
    pub event_id: String,
    pub body: String,
    /// Whether the message has the header `consign-repeat`.
    pub marked: bool,
    pub partition: i32,
    /// Whether Kafka's client stored this copy by repeating a send of its own.
    pub resent: bool,
    /// The header `consign-outbox`. It is read only from RabbitMQ.
    pub outbox: Option<String>,
}

/// The audit result of a round. [`Findings::is_clean`] lists the counts that must be 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Findings {
    /// Events whose transaction committed.
    pub committed: u64,
    /// Acknowledged commits that are missing from the database, plus events without an effect.
    pub lost: u64,
    /// Events with more than one effect.
    pub doubled: u64,
    /// Duplicates that no unconfirmed attempt, expired lease or killed process explains.
    pub unexplained_duplicates: u64,
    /// Rows that never became SENT.
    pub unfinished: u64,
    /// SENT rows whose message never reached the audit queue.
    pub sent_unseen: u64,
    /// Messages of events that were never committed.
    pub phantoms: u64,
    /// Messages whose body differs from their outbox row. In tenants mode, also those that do not name their outbox.
    pub changed: u64,
    /// In ordered mode, events that first arrived before their predecessor, or in another partition. For a leader
    /// that keeps the order, events that were overtaken in a way that its rules do not allow.
    pub out_of_order: u64,
    /// Markers without their effect.
    pub markers_alone: u64,
    /// Effects without their marker.
    pub effects_alone: u64,
    /// Effects whose user or amount differs from the order.
    pub effects_changed: u64,
    /// Dead-lettered deliveries plus recorded conflicts.
    pub put_aside: u64,
    /// Messages that reached the audit queue.
    pub copies: u64,
    /// All duplicates, explained or not.
    pub duplicates: u64,
    /// The duplicates that Kafka's client caused within one attempt.
    pub client_duplicates: u64,
    /// Attempts that did not end with a confirm.
    pub unclear_attempts: u64,
    /// For a leader that keeps the order, the publishes that were refused or had an unknown result.
    pub failed_publishes: u64,
    /// For such a leader, the events that were overtaken only by events in flight when the broker refused them.
    pub overtaken_in_flight: u64,
}

impl Findings {
    /// Returns true if the audit found no violation.
    pub fn is_clean(&self) -> bool {
        let bad = [
            self.lost,
            self.doubled,
            self.unexplained_duplicates,
            self.unfinished,
            self.sent_unseen,
            self.phantoms,
            self.changed,
            self.out_of_order,
            self.markers_alone,
            self.effects_alone,
            self.effects_changed,
            self.put_aside,
        ];
        bad.iter().all(|&count| count == 0)
    }
}

const COMMITTED: &str = "SELECT COUNT(*) FROM ledger";
const LOST: &str = "
SELECT (SELECT COUNT(*) FROM acknowledged LEFT JOIN ledger USING (number) WHERE ledger.number IS NULL)
     + (SELECT COUNT(*) FROM ledger LEFT JOIN purchase_order USING (number) WHERE purchase_order.number IS NULL)
     + (SELECT COUNT(*) FROM ledger LEFT JOIN effect USING (number) WHERE effect.number IS NULL)";
const DOUBLED: &str =
    "SELECT COUNT(*) FROM (SELECT number FROM effect GROUP BY number HAVING COUNT(*) > 1) AS twice";
/// Selects the logged attempts that may have reached the broker without a confirm. A released attempt counts only if
/// its message was sent: either the outcome is unknown, or the broker sent a nack, which does not prove that no queue
/// received it.
const UNCLEAR_ATTEMPT: &str =
    "outcome NOT IN ('confirmed', 'released') OR detail LIKE 'unknown: %' OR detail LIKE '%(basic.nack)%'";
/// Counts messages beyond one per event and one per unconfirmed attempt.
///
/// Attempts are counted by lease token, because one attempt may be logged as both swept and fenced. A crashed leader
/// logs nothing for the rows that it held, so `:unlogged` more duplicates are allowed if a message has the
/// `consign-repeat` header.
const UNEXPLAINED: &str = "
SELECT COALESCE(SUM(GREATEST(seen.copies - 1 - COALESCE(unclear.attempts, 0) - :unlogged * seen.marked, 0)), 0)
FROM (SELECT event_id, COUNT(*) AS copies, MAX(CASE WHEN marked THEN 1 ELSE 0 END) AS marked
      FROM copy WHERE NOT resent GROUP BY event_id) AS seen
LEFT JOIN (
    SELECT event_id, COUNT(DISTINCT lease_token) AS attempts FROM consign_attempt WHERE :unclear GROUP BY event_id
) AS unclear USING (event_id)";
const UNFINISHED: &str = "
SELECT COUNT(*) FROM ledger LEFT JOIN outbox_event USING (event_id) WHERE status IS NULL OR status <> 'SENT'";
const SENT_UNSEEN: &str = "
SELECT COUNT(*) FROM outbox_event LEFT JOIN copy USING (event_id) WHERE status = 'SENT' AND copy.id IS NULL";
const PHANTOMS: &str =
    "SELECT COUNT(*) FROM copy LEFT JOIN ledger USING (event_id) WHERE ledger.number IS NULL";
const CHANGED: &str = "
SELECT COUNT(*) FROM copy JOIN outbox_event USING (event_id) WHERE CAST(body AS JSON) <> CAST(payload AS JSON)";
/// A duplicate may arrive at any time, so only the first copy of each event counts.
const OUT_OF_ORDER: &str = "
SELECT COUNT(*) FROM (
    SELECT id - LAG(id) OVER earlier AS distance, partition_number - LAG(partition_number) OVER earlier AS moved
    FROM (SELECT event_id, CAST(MIN(id) AS DECIMAL(19)) AS id, MIN(partition_number) AS partition_number
          FROM copy GROUP BY event_id) AS arrived
    JOIN outbox_event USING (event_id) JOIN ledger USING (event_id)
    WINDOW earlier AS (PARTITION BY aggregate_id ORDER BY number)
) AS steps WHERE distance < 0 OR moved <> 0";
const MARKERS_ALONE: &str = "
SELECT COUNT(*) FROM consumed_operation
LEFT JOIN effect ON effect.number = CAST(SUBSTRING(business_key, 7) AS DECIMAL(19)) WHERE effect.id IS NULL";
const EFFECTS_ALONE: &str = "
SELECT COUNT(*) FROM effect LEFT JOIN consumed_operation
    ON consumer_name = 'effects' AND business_key = CONCAT('event:', number)
WHERE business_key IS NULL";
const EFFECTS_CHANGED: &str = "
SELECT COUNT(*) FROM effect JOIN purchase_order USING (number)
WHERE effect.user_id <> purchase_order.user_id OR effect.amount <> purchase_order.amount";
const PUT_ASIDE: &str =
    "SELECT (SELECT COUNT(*) FROM consign_dead_delivery) + (SELECT COUNT(*) FROM consign_conflict)";
const COPIES: &str = "SELECT COUNT(*) FROM copy";
const DUPLICATES: &str = "SELECT COUNT(*) - COUNT(DISTINCT event_id) FROM copy";
const RESENT: &str = "SELECT COUNT(*) FROM copy WHERE resent";
const UNCLEAR: &str = "
SELECT COUNT(*) FROM (SELECT DISTINCT event_id, lease_token FROM consign_attempt WHERE outcome <> 'confirmed') AS unclear";

/// Stores the copies in the database and runs the audit queries. All processes must have stopped.
pub async fn audit(
    database: &Database,
    copies: &[Received],
    mode: Mode,
    acknowledged: &[u64],
) -> Result<Findings> {
    store(database, copies, acknowledged).await?;
    let mut findings = query_findings(database, mode).await?;
    if mode == Mode::Tenants {
        findings.changed += count_misattributed(copies);
    }
    Ok(findings)
}

/// Stores what the broker and the producers have seen, for the queries.
pub async fn store(database: &Database, copies: &[Received], acknowledged: &[u64]) -> Result<()> {
    for copies in copies.chunks(ROWS_PER_INSERT) {
        on_pool!(database, |pool| {
            let mut insert =
                QueryBuilder::new("INSERT INTO copy (event_id, body, marked, partition_number, resent) ");
            insert.push_values(copies, |mut row, copy| {
                row.push_bind(&copy.event_id)
                    .push_bind(&copy.body)
                    .push_bind(copy.marked)
                    .push_bind(copy.partition)
                    .push_bind(copy.resent);
            });
            insert.build().execute(pool).await?;
        });
    }
    for numbers in acknowledged.chunks(ROWS_PER_INSERT) {
        let rows: Vec<String> = numbers.iter().map(|number| format!("({number})")).collect();
        database.run(&format!("INSERT INTO acknowledged (number) VALUES {}", rows.join(", "))).await?;
    }
    Ok(())
}

pub async fn query_findings(database: &Database, mode: Mode) -> Result<Findings> {
    let number = async |query: &str| database.number(&mode.query(query)).await;
    Ok(Findings {
        lost: number(LOST).await?,
        doubled: number(DOUBLED).await?,
        markers_alone: number(MARKERS_ALONE).await?,
        effects_alone: number(EFFECTS_ALONE).await?,
        effects_changed: number(EFFECTS_CHANGED).await?,
        put_aside: number(PUT_ASIDE).await?,
        ..query_message_findings(database, mode).await?
    })
}

/// Runs only the queries that need no consumer.
pub async fn query_message_findings(database: &Database, mode: Mode) -> Result<Findings> {
    let number = async |query: &str| database.number(&mode.query(query)).await;
    let unexplained = async |unlogged: &str| {
        number(&UNEXPLAINED.replace(":unlogged", unlogged).replace(":unclear", UNCLEAR_ATTEMPT)).await
    };
    let unexplained_duplicates = match mode {
        Mode::Competing | Mode::Ordered | Mode::Tenants => unexplained("0").await?,
        // Only the second crash in a row makes a leader move all inherited rows to the retry table.
        Mode::AppendOnly => unexplained("2").await?,
        // The tables do not have the evidence, so `leader::audit` counts them.
        Mode::Exclusive | Mode::SourceTable => 0,
    };
    Ok(Findings {
        committed: number(COMMITTED).await?,
        unexplained_duplicates,
        unfinished: number(UNFINISHED).await?,
        sent_unseen: number(SENT_UNSEEN).await?,
        phantoms: number(PHANTOMS).await?,
        changed: number(&CHANGED.replace("JSON", database.kind().either("JSON", "jsonb"))).await?,
        out_of_order: if mode == Mode::Ordered { count_out_of_order(database, mode).await? } else { 0 },
        copies: number(COPIES).await?,
        duplicates: number(DUPLICATES).await?,
        client_duplicates: number(RESENT).await?,
        unclear_attempts: number(UNCLEAR).await?,
        ..Findings::default()
    })
}

/// Counts the events that first arrived before their predecessor, or in another partition. It excuses none.
pub async fn count_out_of_order(database: &Database, mode: Mode) -> Result<u64> {
    database.number(&mode.query(OUT_OF_ORDER)).await
}

/// Counts the messages of tenants whose header `consign-outbox` is missing or names another outbox.
fn count_misattributed(copies: &[Received]) -> u64 {
    copies.iter().filter(|copy| copy.outbox != Some(tenants::outbox_of(&copy.event_id))).count() as u64
}

/// Publishes an end-of-queue message, and returns every message before it.
pub async fn read_queue(broker_url: &str, queue: &str) -> Result<Vec<Received>> {
    const PREFETCH: NonZeroU16 = NonZeroU16::new(2000).unwrap();
    const MARK: &str = "end-of-audit";
    let options: ConnectOptions = broker_url.parse()?;
    let connection = Connection::open(&options).await?;
    let publisher = connection.open_publisher().await?;
    let properties =
        Properties { message_id: Some(MARK.into()), delivery_mode: Some(2), ..Properties::default() };
    let mark = Publication {
        exchange: String::new(),
        routing_key: queue.into(),
        properties,
        body: String::new().into(),
    };
    let verdict = publisher.publish(mark, Instant::now() + REPLY_TIMEOUT).await;
    ensure!(
        matches!(verdict, Verdict::Acked { .. }),
        "the broker did not confirm the end-of-queue message: {verdict:?}"
    );
    let mut consumer = connection.open_consumer(queue, ConsumeOptions::new(PREFETCH)).await?;
    let mut copies = Vec::new();
    loop {
        let delivery =
            consumer.next().await.context("the audit consumer stopped before the end-of-queue message")?;
        let properties = delivery.properties?;
        let marked = properties.headers.get("consign-repeat").is_some();
        let outbox =
            properties.headers.get("consign-outbox").and_then(FieldValue::as_text).map(str::to_owned);
        let event_id = properties.message_id.context("a message in the audit queue has no id")?;
        delivery.handle.ack()?;
        if event_id == MARK {
            connection.close(REPLY_TIMEOUT).await;
            return Ok(copies);
        }
        let body = String::from_utf8(delivery.body.to_vec())?;
        copies.push(Received { event_id, body, marked, partition: 0, resent: false, outbox });
    }
}

/// Deletes the exchange and the queues of a round.
pub async fn delete_topology(broker_url: &str, name: &str) -> Result<()> {
    let options: ConnectOptions = broker_url.parse()?;
    let connection = Connection::open(&options).await?;
    for queue in ["effects", "audit"] {
        connection.open_channel().await?.queue_delete(&format!("{name}-{queue}"), false, false).await?;
    }
    connection.open_channel().await?.exchange_delete(name, false).await?;
    connection.close(REPLY_TIMEOUT).await;
    Ok(())
}

#[cfg(test)]
mod tests;
