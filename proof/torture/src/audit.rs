//! The final audit. It relies only on the tables and the broker, never on what a process reports.

use std::num::NonZeroU16;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use consign_amqp::{ConnectOptions, Connection, ConsumeOptions, Properties, Publication, Verdict};
use serde::Serialize;
use sqlx::QueryBuilder;
use tokio::time::Instant;

use crate::database::{Database, on_pool};
use crate::fleet::Mode;

const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
const ROWS_PER_INSERT: usize = 500;

/// A message that the audit read from its queue or from the topic.
pub struct Received {
    pub event_id: String,
    pub body: String,
    /// Whether the message has the header `consign-repeat`.
    pub marked: bool,
    pub partition: i32,
    /// Whether Kafka's client stored this copy by repeating a send of its own.
    pub resent: bool,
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
    /// Messages whose body differs from their outbox row.
    pub changed: u64,
    /// In ordered mode, events that first arrived before their predecessor, or in another partition. For a source
    /// table with a marker, the result of [`count_overtaken`].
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
/// Counts messages beyond one per event and one per unconfirmed attempt.
///
/// Attempts are counted by lease token, because one attempt may be logged as both swept and fenced. A
/// released attempt counts only if its message was sent: either the outcome is unknown, or the broker sent a
/// nack, which does not prove that no queue received it. A crashed leader logs nothing for the rows that it
/// held, so in exclusive mode (`?` is 1) one more duplicate is allowed if a message has the
/// `consign-repeat` header.
const UNEXPLAINED: &str = "
SELECT COALESCE(SUM(GREATEST(seen.copies - 1 - COALESCE(unclear.attempts, 0) - ? * seen.marked, 0)), 0)
FROM (SELECT event_id, COUNT(*) AS copies, MAX(CASE WHEN marked THEN 1 ELSE 0 END) AS marked
      FROM copy WHERE NOT resent GROUP BY event_id) AS seen
LEFT JOIN (
    SELECT event_id, COUNT(DISTINCT lease_token) AS attempts FROM consign_attempt
    WHERE outcome NOT IN ('confirmed', 'released') OR detail LIKE 'unknown: %' OR detail LIKE '%(basic.nack)%'
    GROUP BY event_id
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
    JOIN outbox_event USING (event_id)
    WINDOW earlier AS (PARTITION BY aggregate_id ORDER BY event_id)
) AS steps WHERE distance < 0 OR moved <> 0";
/// The default mode lets later events of an aggregate overtake only an event whose own publish failed, was refused
/// or timed out. A publish that was released before it was sent is none of these.
const OVERTAKEN: &str = "
SELECT COUNT(*) FROM (
    SELECT event_id, arrival, MIN(arrival) OVER this_and_later AS earliest
    FROM (SELECT event_id, MIN(id) AS arrival FROM copy GROUP BY event_id) AS arrived
    JOIN outboxevent ON CONCAT(outboxevent.id) = event_id
    WINDOW this_and_later AS (PARTITION BY aggregateid ORDER BY seq DESC ROWS UNBOUNDED PRECEDING)
) AS steps
WHERE earliest < arrival AND event_id NOT IN (
    SELECT event_id FROM consign_attempt
    WHERE outcome NOT IN ('confirmed', 'released') OR detail LIKE 'unknown: %' OR detail LIKE '%(basic.nack)%'
)";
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
    query_findings(database, mode).await
}

pub async fn query_findings(database: &Database, mode: Mode) -> Result<Findings> {
    let unlogged = match mode {
        Mode::Competing | Mode::Ordered => "0",
        Mode::Exclusive => "1",
        // Only the second crash in a row makes a leader move all inherited rows to the retry table.
        Mode::AppendOnly | Mode::SourceTable => "2",
    };
    let unexplained = UNEXPLAINED.replace('?', unlogged);
    let number = async |query: &str| database.number(&mode.query(query)).await;
    Ok(Findings {
        committed: number(COMMITTED).await?,
        lost: number(LOST).await?,
        doubled: number(DOUBLED).await?,
        unexplained_duplicates: number(&unexplained).await?,
        unfinished: number(UNFINISHED).await?,
        sent_unseen: number(SENT_UNSEEN).await?,
        phantoms: number(PHANTOMS).await?,
        changed: number(&CHANGED.replace("JSON", database.kind().either("JSON", "jsonb"))).await?,
        out_of_order: if mode == Mode::Ordered { number(OUT_OF_ORDER).await? } else { 0 },
        markers_alone: number(MARKERS_ALONE).await?,
        effects_alone: number(EFFECTS_ALONE).await?,
        effects_changed: number(EFFECTS_CHANGED).await?,
        put_aside: number(PUT_ASIDE).await?,
        copies: number(COPIES).await?,
        duplicates: number(DUPLICATES).await?,
        client_duplicates: number(RESENT).await?,
        unclear_attempts: number(UNCLEAR).await?,
    })
}

/// Counts the events of a source table that first arrived after a later event of their aggregate, although no
/// publish of theirs had failed. [`audit`] must have stored the copies.
pub async fn count_overtaken(database: &Database) -> Result<u64> {
    database.number(OVERTAKEN).await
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
        let event_id = properties.message_id.context("a message in the audit queue has no id")?;
        delivery.handle.ack()?;
        if event_id == MARK {
            connection.close(REPLY_TIMEOUT).await;
            return Ok(copies);
        }
        let body = String::from_utf8(delivery.body.to_vec())?;
        copies.push(Received { event_id, body, marked, partition: 0, resent: false });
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
