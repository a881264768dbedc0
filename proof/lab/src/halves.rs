//! RocketMQ transaction messages, sent by naive code and by consign's producer and check-back service.

mod watched;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use consign::shutdown::shutdown;
use consign::transaction::service::{Pause, ServiceSettings, TransactionService};
use consign::transaction::{
    HalfMessages, MarkerKeeping, MySqlMarkers, Prepared, Spans, StoreName, TransactionMessage,
    TransactionProducer,
};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_rocketmq::admin::DISCARDED_TOPIC;
use consign_rocketmq::{Half, Message, Orphan, Producer, Resolution};
use tokio::sync::watch;
use tokio::time::Instant;

use super::chain::{self, Consuming};
use super::database::{Database, Transaction};
use super::life::{Life, Paid, insert_order};
use super::record::{Actor, What};

use watched::WatchedHalves;

/// Maximum duration of a local transaction. Short, so that some of a test broker's few check-backs come
/// later.
const TRANSACTION_MAX: Duration = Duration::from_secs(3);
/// Delay before a committed message is verified. Long enough for the broker's check-back to happen first.
const VERIFY_DELAY: Duration = Duration::from_secs(8);
const ANSWER: Duration = Duration::from_secs(5);
/// Time within which even a slow test broker has used up its five check-backs.
const ALL_CHECK_BACKS: Duration = Duration::from_secs(15);
/// Time to wait for a check-back. A test broker checks every second, and learns of producers every 2 s.
const NEXT_CHECK_BACK: Duration = Duration::from_secs(6);
const PATIENCE: Duration = Duration::from_mins(1);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A naive producer that sends half messages and answers check-backs.
pub struct ByHand {
    producer: Producer,
    topic: String,
}

impl ByHand {
    pub async fn open(life: &Life) -> anyhow::Result<Self> {
        let topic = life.place.name.clone();
        let producer = Producer::start(&life.place.cluster()?.options(), [topic.clone()]).await?;
        Ok(Self { producer, topic })
    }

    pub async fn half(&self, life: &Life, order: i64) -> anyhow::Result<Half> {
        let message = Message {
            topic: self.topic.clone(),
            message_id: message_id(life, order),
            body: Paid::order(order).body().into(),
            ..Message::default()
        };
        let half = self.producer.send_half(message, Instant::now() + ANSWER).await?;
        life.tell(Actor::Shop, What::HalfSent, order);
        Ok(half)
    }

    /// Sends the final commit and trusts the proxy's OK.
    pub async fn commit(&self, life: &Life, half: Half, order: i64) -> anyhow::Result<()> {
        self.producer.end(half, Resolution::Commit, Instant::now() + ANSWER).await?;
        life.tell(Actor::Shop, What::EndSent, order);
        Ok(())
    }

    /// Checks that the broker sends no check-back for a message that it has finished with.
    pub async fn no_question(&self, life: &Life, order: i64) -> anyhow::Result<()> {
        ensure!(
            self.question_soon(life).await?.is_none(),
            "the broker checked back on a message that it had already finished with"
        );
        life.tell(Actor::CheckBack, What::NoQuestion, order);
        Ok(())
    }

    /// Waits for a check-back for this order. Skips those for other orders, whose results the broker may not
    /// have recorded yet.
    pub async fn question(&self, life: &Life, order: i64) -> anyhow::Result<(Orphan, i64)> {
        loop {
            let question =
                self.question_within(life, PATIENCE).await?.context("the broker sent no check-back")?;
            if question.1 == order {
                return Ok(question);
            }
        }
    }

    /// Returns the next check-back, if one arrives soon.
    pub async fn question_soon(&self, life: &Life) -> anyhow::Result<Option<(Orphan, i64)>> {
        self.question_within(life, NEXT_CHECK_BACK).await
    }

    async fn question_within(&self, life: &Life, timeout: Duration) -> anyhow::Result<Option<(Orphan, i64)>> {
        let Ok(asked) = tokio::time::timeout(timeout, self.producer.orphans().next()).await else {
            return Ok(None);
        };
        let orphan = asked.context("the producer is closed")?;
        let order = Paid::read(&orphan.body)?.order_id;
        life.tell(Actor::CheckBack, What::Asked, order);
        Ok(Some((orphan, order)))
    }

    pub async fn answer(&self, life: &Life, question: (Orphan, i64), end: Resolution) -> anyhow::Result<()> {
        let (orphan, order) = question;
        orphan.answer(end, Instant::now() + ANSWER).await?;
        let what = match end {
            Resolution::Commit => What::AnsweredCommit,
            Resolution::Rollback => What::AnsweredRollback,
        };
        life.tell(Actor::CheckBack, what, order);
        Ok(())
    }
}

/// Returns a globally unique message id, because the broker keeps all discarded half messages in one topic.
pub fn message_id(life: &Life, order: i64) -> String {
    format!("{}-{order}", life.place.name)
}

pub async fn commit_order(life: &Life, order: i64) -> anyhow::Result<()> {
    open_order(life, order).await?.commit().await?;
    life.tell(Actor::Shop, What::OrderCommitted, order);
    Ok(())
}

/// Waits until the broker has discarded a half message.
pub async fn given_up(life: &Life, message_id: &str, order: i64) -> anyhow::Result<()> {
    let admin = life.place.cluster()?.admin()?;
    let master = admin.masters().await?.remove(0).address;
    let deadline = Instant::now() + PATIENCE;
    while admin.copies(&master, DISCARDED_TOPIC, message_id).await?.is_empty() {
        ensure!(
            Instant::now() < deadline,
            "the broker has not discarded the half message: set transactionCheckInterval and \
             transactionCheckMax as `cargo xtask services` does"
        );
        tokio::time::sleep(LOOK_EVERY).await;
    }
    life.tell(Actor::CheckBack, What::GivenUp, order);
    Ok(())
}

pub type Shipped = TransactionProducer<MySqlMarkers, RocketMqHalves>;

fn markers(database: &Database) -> anyhow::Result<MySqlMarkers> {
    let Database::MySql(store) = database else { bail!("the transaction message scenarios need MySQL") };
    let keeping = MarkerKeeping { first_look: VERIFY_DELAY, ..MarkerKeeping::default() };
    Ok(MySqlMarkers::new(store.clone(), StoreName::new("lab")?, keeping))
}

fn spans() -> anyhow::Result<Spans> {
    let usual = Spans::default();
    Ok(Spans::new(TRANSACTION_MAX, usual.horizon(), usual.keep(), usual.keep_unconfirmed())?)
}

/// Returns consign's producer, without the service that answers check-backs.
pub async fn shipped(life: &Life) -> anyhow::Result<Shipped> {
    let halves = RocketMqHalves::start(&life.place.cluster()?.options(), [], None).await?;
    Ok(TransactionProducer::new(markers(&life.database)?, Arc::new(halves), spans()?))
}

pub fn message(life: &Life, order: i64) -> TransactionMessage {
    let paid = Paid::order(order);
    TransactionMessage::new(life.place.name.as_str(), "OrderPaid", paid.body()).with_business_key(paid.key())
}

/// Sends the half message for an order.
pub async fn begin<H: HalfMessages + 'static>(
    life: &Life,
    producer: &TransactionProducer<MySqlMarkers, H>,
    order: i64,
) -> anyhow::Result<Prepared<MySqlMarkers, H>> {
    let prepared = producer.begin(message(life, order)).await?;
    life.tell(Actor::Shop, What::HalfSent, order);
    Ok(prepared)
}

/// Inserts an order and leaves the transaction open.
pub async fn open_order(life: &Life, order: i64) -> anyhow::Result<sqlx::Transaction<'static, sqlx::MySql>> {
    let mut tx = life.database.begin().await?;
    insert_order(&mut tx, Paid::order(order)).await?;
    let Transaction::MySql(tx) = tx else { bail!("the transaction message scenarios need MySQL") };
    Ok(tx)
}

/// Commits each order and its transaction message with consign's producer.
pub async fn take_orders(life: &Life, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    let producer = shipped(life).await?;
    for order in orders {
        let prepared = begin(life, &producer, order).await?;
        let mut tx = open_order(life, order).await?;
        let marked = prepared.mark(&mut tx).await?;
        marked.commit(tx).await?;
        life.tell(Actor::Shop, What::EventCommitted, order);
    }
    Ok(())
}

/// Runs consign's check-back service until `script` completes.
pub async fn answering(life: &Life, script: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    serving(life, &life.database, |_| script).await
}

/// Runs the check-back service on `database` until it gives the answer `expected`. Returns false on timeout.
pub async fn answering_until(life: &Life, database: &Database, expected: What) -> anyhow::Result<bool> {
    serving(life, database, |mut answers| async move {
        let answered = answers.wait_for(|what| *what == Some(expected));
        Ok(tokio::time::timeout(ALL_CHECK_BACKS, answered).await.is_ok_and(|answer| answer.is_ok()))
    })
    .await
}

async fn serving<F, T>(
    life: &Life,
    database: &Database,
    script: impl FnOnce(watch::Receiver<Option<What>>) -> F,
) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let cluster = life.place.cluster()?;
    let halves = RocketMqHalves::start(&cluster.options(), [life.place.name.clone()], None).await?;
    let answers = Arc::new(watch::Sender::new(None));
    let watched = WatchedHalves { inner: halves.clone(), life: life.clone(), answers: Arc::clone(&answers) };
    let service = TransactionService {
        markers: markers(database)?,
        broker: Arc::new(watched),
        ledger: Some(RocketMqLedger::new(cluster.admin()?)),
        settings: ServiceSettings {
            spans: spans()?,
            repair_every: Duration::from_millis(500),
            repair_pause: Pause { first: Duration::from_secs(5), longest: Duration::from_secs(5) },
            ..ServiceSettings::default()
        },
    };
    let (trigger, asked) = shutdown();
    let running = tokio::spawn(service.run(asked));
    let ended = script(answers.subscribe()).await;
    trigger.request();
    running.await?;
    halves.close().await;
    ended
}

/// Waits until the service has found the message of every committed transaction in the topic.
pub async fn all_found(life: &Life) -> anyhow::Result<()> {
    life.until(
        "SELECT COUNT(*) > 0 AND COUNT(*) = COALESCE(SUM(evidence = 'STORED'), 0)
         FROM consign_transaction WHERE state = 'COMMITTED'",
    )
    .await?;
    life.tell(Actor::CheckBack, What::Found, None);
    Ok(())
}

/// Waits until a rollback marker exists.
pub async fn fenced(life: &Life, order: i64) -> anyhow::Result<()> {
    life.until("SELECT COUNT(*) FROM consign_transaction WHERE state = 'ROLLED_BACK'").await?;
    life.tell(Actor::CheckBack, What::KeyFenced, order);
    Ok(())
}

/// Consumes the topic with consign's consumer, on both sides. These scenarios count effects instead of
/// messages, because a slow broker checks back again and stores a duplicate for each "commit" answer.
pub async fn consume(life: &Life) -> anyhow::Result<()> {
    chain::run(life, vec![], vec![Consuming::default()]).await
}
