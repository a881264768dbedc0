//! RocketMQ transaction messages, sent by naive code and by consign's producer and check-back service.

mod watched;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use consign::shutdown::shutdown;
use consign::transaction::service::{Pause, ServiceSettings, TransactionService};
use consign::transaction::{
    LocalMarkers, MarkerKeeping, Prepared, Spans, StoreName, TransactionMessage, TransactionProducer,
};
use consign_broker::rocketmq::{RocketMqHalves, RocketMqLedger};
use consign_rocketmq::admin::DISCARDED_TOPIC;
use consign_rocketmq::{Half, Message, Orphan, Producer, Resolution};
use consign_store::{Backend, TransactionMarkers};
use tokio::sync::watch;
use tokio::time::Instant;

use super::database::{Database, Transaction};
use super::pipeline::{self, ConsumerSetup};
use super::process::{Paid, Process, insert_order};
use super::record::{Action, Actor};

use watched::WatchedHalves;

/// Maximum duration of a local transaction. Short, so that some of a test broker's few check-backs come
/// later.
const TRANSACTION_MAX: Duration = Duration::from_secs(3);
/// Delay before a committed message is verified. Long enough for the broker's check-back to happen first.
const VERIFY_DELAY: Duration = Duration::from_secs(8);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Time within which even a slow test broker has used up its five check-backs.
const ALL_CHECK_BACKS: Duration = Duration::from_secs(15);
/// Time to wait for a check-back. A test broker checks every second, and learns of producers every 2 s.
const NEXT_CHECK_BACK: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A naive producer that sends half messages and answers check-backs.
pub struct NaiveProducer {
    producer: Producer,
    topic: String,
}

impl NaiveProducer {
    pub async fn open(process: &Process) -> anyhow::Result<Self> {
        let topic = process.sandbox.name.clone();
        let producer = Producer::start(&process.sandbox.cluster()?.options(), [topic.clone()]).await?;
        Ok(Self { producer, topic })
    }

    pub async fn half(&self, process: &Process, order: i64) -> anyhow::Result<Half> {
        let message = Message {
            topic: self.topic.clone(),
            message_id: message_id(process, order),
            body: Paid::order(order).body().into(),
            ..Message::default()
        };
        let half = self.producer.send_half(message, Instant::now() + REPLY_TIMEOUT).await?;
        process.record(Actor::Shop, Action::HalfSent, order);
        Ok(half)
    }

    /// Sends the final commit and trusts the proxy's OK.
    pub async fn commit(&self, process: &Process, half: Half, order: i64) -> anyhow::Result<()> {
        self.producer.end(half, Resolution::Commit, Instant::now() + REPLY_TIMEOUT).await?;
        process.record(Actor::Shop, Action::EndSent, order);
        Ok(())
    }

    /// Checks that the broker sends no check-back for a message that it has finished with.
    pub async fn expect_no_check_back(&self, process: &Process, order: i64) -> anyhow::Result<()> {
        ensure!(
            self.next_check_back(process).await?.is_none(),
            "the broker checked back on a message that it had already finished with"
        );
        process.record(Actor::CheckBack, Action::NoCheckBack, order);
        Ok(())
    }

    /// Waits for a check-back for this order. Skips those for other orders, whose results the broker may not
    /// have recorded yet.
    pub async fn check_back(&self, process: &Process, order: i64) -> anyhow::Result<(Orphan, i64)> {
        loop {
            let check_back =
                self.check_back_within(process, TIMEOUT).await?.context("the broker sent no check-back")?;
            if check_back.1 == order {
                return Ok(check_back);
            }
        }
    }

    /// Returns the next check-back, if one arrives soon.
    pub async fn next_check_back(&self, process: &Process) -> anyhow::Result<Option<(Orphan, i64)>> {
        self.check_back_within(process, NEXT_CHECK_BACK).await
    }

    async fn check_back_within(
        &self,
        process: &Process,
        timeout: Duration,
    ) -> anyhow::Result<Option<(Orphan, i64)>> {
        let Ok(asked) = tokio::time::timeout(timeout, self.producer.orphans().next()).await else {
            return Ok(None);
        };
        let orphan = asked.context("the producer is closed")?;
        let order = Paid::read(&orphan.body)?.order_id;
        process.record(Actor::CheckBack, Action::Asked, order);
        Ok(Some((orphan, order)))
    }

    pub async fn answer(
        &self,
        process: &Process,
        check_back: (Orphan, i64),
        end: Resolution,
    ) -> anyhow::Result<()> {
        let (orphan, order) = check_back;
        orphan.answer(end, Instant::now() + REPLY_TIMEOUT).await?;
        let action = match end {
            Resolution::Commit => Action::AnsweredCommit,
            Resolution::Rollback => Action::AnsweredRollback,
        };
        process.record(Actor::CheckBack, action, order);
        Ok(())
    }
}

/// Returns a globally unique message id, because the broker keeps all discarded half messages in one topic.
pub fn message_id(process: &Process, order: i64) -> String {
    format!("{}-{order}", process.sandbox.name)
}

pub async fn commit_order(process: &Process, order: i64) -> anyhow::Result<()> {
    open_order(process, order).await?.commit().await?;
    process.record(Actor::Shop, Action::OrderCommitted, order);
    Ok(())
}

/// Waits until the broker has discarded a half message.
pub async fn wait_until_discarded(process: &Process, message_id: &str, order: i64) -> anyhow::Result<()> {
    let admin = process.sandbox.cluster()?.admin()?;
    let master = admin.masters().await?.remove(0).address;
    let deadline = Instant::now() + TIMEOUT;
    while admin.copies(&master, DISCARDED_TOPIC, message_id).await?.is_empty() {
        ensure!(
            Instant::now() < deadline,
            "the broker has not discarded the half message: set transactionCheckInterval and \
             transactionCheckMax as `cargo xtask services` does"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    process.record(Actor::CheckBack, Action::HalfDiscarded, order);
    Ok(())
}

fn markers<D: Backend>(store: D) -> anyhow::Result<TransactionMarkers<D>> {
    let keeping = MarkerKeeping { first_look: VERIFY_DELAY, ..MarkerKeeping::default() };
    Ok(TransactionMarkers::new(store, StoreName::new("lab")?, keeping))
}

fn spans() -> anyhow::Result<Spans> {
    let usual = Spans::default();
    Ok(Spans::new(TRANSACTION_MAX, usual.horizon(), usual.keep(), usual.keep_unconfirmed())?)
}

/// Returns consign's producer, without the service that answers check-backs.
pub async fn consign_producer<D: consign_store::SqlxBackend>(
    process: &Process,
    store: &D,
) -> anyhow::Result<TransactionProducer<TransactionMarkers<D>, RocketMqHalves>> {
    let broker = RocketMqHalves::start(&process.sandbox.cluster()?.options(), [], None).await?;
    Ok(TransactionProducer::new(markers(store.clone())?, Arc::new(broker), spans()?))
}

/// Evaluates `$body` with a [`consign_producer`]. It is a macro because the producer's type depends on the database.
macro_rules! with_producer {
    ($process:expr, |$producer:ident| $body:expr) => {
        match &$process.database {
            $crate::database::Database::MySql(store) => {
                let $producer = $crate::transactional::consign_producer($process, store).await?;
                $body
            }
            $crate::database::Database::Postgres(store) => {
                let $producer = $crate::transactional::consign_producer($process, store).await?;
                $body
            }
            $crate::database::Database::Sqlite(..) => anyhow::bail!("this scenario needs a database server"),
        }
    };
}
pub(crate) use with_producer;

pub fn message(process: &Process, order: i64) -> TransactionMessage {
    let paid = Paid::order(order);
    TransactionMessage::new(process.sandbox.name.as_str(), "OrderPaid", paid.body())
        .with_business_key(paid.key())
}

/// Sends the half message for an order.
pub async fn begin<M: LocalMarkers + 'static>(
    process: &Process,
    producer: &TransactionProducer<M, RocketMqHalves>,
    order: i64,
) -> anyhow::Result<Prepared<M, RocketMqHalves>> {
    let prepared = producer.begin(message(process, order)).await?;
    process.record(Actor::Shop, Action::HalfSent, order);
    Ok(prepared)
}

/// Inserts an order and leaves the transaction open.
pub async fn open_order(process: &Process, order: i64) -> anyhow::Result<Transaction> {
    let mut tx = process.database.begin().await?;
    insert_order(&mut tx, Paid::order(order)).await?;
    Ok(tx)
}

/// Commits each order and its transaction message with consign's producer.
pub async fn take_orders(process: &Process, orders: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    with_producer!(process, |producer| {
        for order in orders {
            let prepared = begin(process, &producer, order).await?;
            let mut tx = open_order(process, order).await?.into_sqlx();
            let marked = prepared.mark(&mut tx).await?;
            marked.commit(tx).await?;
            process.record(Actor::Shop, Action::EventCommitted, order);
        }
    });
    Ok(())
}

/// Runs consign's check-back service until `script` completes.
pub async fn with_check_backs(
    process: &Process,
    script: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    serving(process, &process.database, |_| script).await
}

/// Runs the check-back service on `database` until it gives the answer `expected`. Returns false on timeout.
pub async fn answer_until(process: &Process, database: &Database, expected: Action) -> anyhow::Result<bool> {
    serving(process, database, |mut answers| async move {
        let answered = answers.wait_for(|action| *action == Some(expected));
        Ok(tokio::time::timeout(ALL_CHECK_BACKS, answered).await.is_ok_and(|answer| answer.is_ok()))
    })
    .await
}

async fn serving<F, T>(
    process: &Process,
    database: &Database,
    script: impl FnOnce(watch::Receiver<Option<Action>>) -> F,
) -> anyhow::Result<T>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let cluster = process.sandbox.cluster()?;
    let broker = RocketMqHalves::start(&cluster.options(), [process.sandbox.name.clone()], None).await?;
    let answers = Arc::new(watch::Sender::new(None));
    let watched =
        WatchedHalves { inner: broker.clone(), process: process.clone(), answers: Arc::clone(&answers) };
    let service = TransactionService {
        markers: markers(database.store())?,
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
    broker.close().await;
    ended
}

/// Waits until the service has found the message of every committed transaction in the topic.
pub async fn wait_until_verified(process: &Process) -> anyhow::Result<()> {
    process
        .until(
            "SELECT COUNT(*) > 0 AND COUNT(*) = COUNT(CASE WHEN evidence = 'STORED' THEN 1 END)
         FROM consign_transaction WHERE state = 'COMMITTED'",
        )
        .await?;
    process.record(Actor::CheckBack, Action::Found, None);
    Ok(())
}

/// Waits until a rollback marker exists.
pub async fn wait_for_rollback_marker(process: &Process, order: i64) -> anyhow::Result<()> {
    process.until("SELECT COUNT(*) FROM consign_transaction WHERE state = 'ROLLED_BACK'").await?;
    process.record(Actor::CheckBack, Action::KeyFenced, order);
    Ok(())
}

/// Consumes the topic with consign's consumer, on both sides. These scenarios count effects instead of
/// messages, because a slow broker checks back again and stores a duplicate for each "commit" answer.
pub async fn consume(process: &Process) -> anyhow::Result<()> {
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await
}
