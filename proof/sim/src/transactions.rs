//! Simulates the check-back for one transaction message (I25), using the production code and an in-memory
//! marker table. The producer and the group members that answer check-backs interleave freely, and days can
//! pass between steps.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use consign_core::ports::{CommitError, Mark, StoreError};
use consign_core::time::Monotonic;
use consign_core::transaction::check::check;
use consign_core::transaction::half::Question;
use consign_core::transaction::local::{Marked, Prepared};
use consign_core::transaction::marker::{
    Evidence, Fence, Forgotten, Look, Marker, MarkerStore, Pause, Standing, Unconfirmed,
};
use consign_core::transaction::message::{StoreName, TransactionKey};
use consign_core::transaction::{End, Spans, Verdict};

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::trace::Actor;

/// Number of steps in one run.
const STEPS: u32 = 40;
/// Maximum number of concurrent check-backs.
const ASKED_MAX: usize = 3;
/// The name of the producer's marker store.
const HOME: &str = "home";

/// Runs one transaction. If I25 is violated, records the violation and the steps that led to it.
pub fn run(seed: u64, log: &mut RunLog) {
    const OF_TRANSACTIONS: u64 = 0x6d61_726b_6572;
    let mut world = World::new(Seeded::new(seed ^ OF_TRANSACTIONS));
    for _ in 0..STEPS {
        world.step();
        let mut table = world.home.table();
        if let Some(what) = table.broken.take() {
            table.steps.iter().for_each(|(actor, step)| log.note(*actor, step, None, 0));
            return log.violate("I25", None, what.into());
        }
    }
}

/// The marker of one transaction, and the true state of that transaction.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
struct Table {
    now: Duration,
    marker: Option<Marker>,
    marked_at: Duration,
    /// The local transaction has inserted the marker but not committed.
    held: bool,
    /// The local transaction is committed.
    committed: bool,
    /// The broker has received a rollback answer.
    rolled_back: bool,
    /// The message is visible to consumers.
    visible: bool,
    steps: Vec<(Actor, &'static str)>,
    broken: Option<&'static str>,
}

impl Table {
    fn note(&mut self, actor: Actor, step: &'static str) {
        self.steps.push((actor, step));
    }

    fn require(&mut self, condition: bool, broken: &'static str) {
        if !condition && self.broken.is_none() {
            self.broken = Some(broken);
        }
    }

    fn commit(&mut self) {
        self.marker = Some(Marker::Committed);
        self.marked_at = self.now;
        self.held = false;
        self.committed = true;
        let rolled_back = self.rolled_back;
        self.require(!rolled_back, "the transaction committed after the broker received a rollback");
    }

    /// Delivers a commit answer to the broker.
    fn notify_commit(&mut self) {
        self.visible = true;
        let committed = self.committed;
        self.require(committed, "the message of an uncommitted transaction became visible");
    }

    /// Delivers a rollback answer to the broker.
    fn notify_rollback(&mut self) {
        self.rolled_back = true;
        let committed = self.committed;
        self.require(!committed, "the message of a committed transaction was dropped");
    }
}

#[derive(Clone, Debug)]
struct Markers {
    name: StoreName,
    table: Arc<Mutex<Table>>,
}

impl Markers {
    fn new(name: &str) -> Self {
        Self { name: StoreName::new(name).expect("the store name is valid"), table: Arc::default() }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MarkerStore for Markers {
    fn name(&self) -> &StoreName {
        &self.name
    }

    async fn look(&self, _: &TransactionKey) -> Result<Look, StoreError> {
        YieldOnce::default().await;
        let mut table = self.table();
        table.note(Actor::Store, "a member reads the marker");
        Ok(Look { marker: table.marker, now_micros: micros(table.now) })
    }

    async fn fence(&self, _: &TransactionKey, _: &str) -> Result<Fence, StoreError> {
        YieldOnce::default().await;
        let mut table = self.table();
        if table.held {
            return Err(StoreError::Contended("the local transaction holds the key".into()));
        }
        if table.marker.is_some() {
            return Ok(Fence::Taken);
        }
        table.note(Actor::Store, "a member inserts a rollback marker");
        table.marker = Some(Marker::RolledBack);
        table.marked_at = table.now;
        let old = table.now >= Spans::default().longest();
        table.require(old, "a rollback marker was inserted while the transaction could still be running");
        Ok(Fence::Inserted)
    }

    async fn now(&self) -> Result<i64, StoreError> {
        Ok(micros(self.table().now))
    }

    async fn unconfirmed(
        &self,
        _: u32,
        _: Pause,
    ) -> Result<Vec<Result<Unconfirmed, StoreError>>, StoreError> {
        Ok(Vec::new())
    }

    async fn confirm(&self, _: &[TransactionKey], _: Evidence) -> Result<u64, StoreError> {
        Ok(0)
    }

    async fn forget(&self, _: &Spans, _: u32) -> Result<Forgotten, StoreError> {
        Ok(Forgotten::default())
    }

    async fn standing(&self) -> Result<Standing, StoreError> {
        Ok(Standing::default())
    }
}

/// A future that yields once.
#[derive(Default)]
struct YieldOnce(bool);

impl Future for YieldOnce {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        if std::mem::replace(&mut self.0, true) { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// The producer's progress.
enum Producer {
    Prepared(Prepared<()>),
    Marked(Marked<()>),
    Over,
}

type Answering = Pin<Box<dyn Future<Output = Verdict> + Send>>;

struct World {
    draw: Seeded,
    home: Markers,
    /// An unrelated database whose group members also receive check-backs.
    unrelated: Markers,
    key: TransactionKey,
    producer: Producer,
    answering: Vec<Answering>,
}

impl World {
    fn new(draw: Seeded) -> Self {
        let key = TransactionKey::draw([1; 8], 1, 1);
        let prepared = Prepared::new((), key.clone(), Monotonic::default(), Spans::default().longest());
        Self {
            draw,
            home: Markers::new(HOME),
            unrelated: Markers::new("abroad"),
            key,
            producer: Producer::Prepared(prepared),
            answering: Vec::new(),
        }
    }

    fn step(&mut self) {
        match self.draw.below(8) {
            0 => self.pass_time(),
            1 => self.produce(),
            2 if self.answering.len() < ASKED_MAX => self.ask(),
            3 => self.forget(),
            _ => self.answer(),
        }
    }

    fn pass_time(&mut self) {
        const SPANS: [Duration; 4] = [
            Duration::from_secs(10),
            Duration::from_mins(2),
            Duration::from_hours(24),
            Duration::from_hours(97),
        ];
        let span = self.draw.pick(&SPANS);
        // Limit the jump while a check-back is running, because no statement takes hours.
        let span = if self.answering.is_empty() { span } else { span.min(SPANS[1]) };
        for markers in [&self.home, &self.unrelated] {
            let mut table = markers.table();
            table.now += span;
            table.note(Actor::World, "time passes");
        }
    }

    /// Runs the producer's next step: inserts the marker, or ends the transaction and notifies the broker.
    fn produce(&mut self) {
        let mut table = self.home.table();
        self.producer = match std::mem::replace(&mut self.producer, Producer::Over) {
            Producer::Prepared(prepared) => {
                if prepared.in_time(Monotonic::new(table.now)).is_err() {
                    return table.note(Actor::Producer, "times out and rolls back");
                }

                let mark = if table.marker.is_some() { Mark::Taken } else { Mark::Inserted };
                table.held = mark == Mark::Inserted;
                table.note(Actor::Producer, "inserts its marker");
                prepared.marked(Ok(mark)).map_or(Producer::Over, Producer::Marked)
            }
            Producer::Marked(marked) => {
                let lost = || StoreError::CommitUnknown("connection lost".into());
                let (applied, answer) = match self.draw.below(4) {
                    0 => (false, Err(CommitError::RolledBack(lost()))),
                    1 => (false, Err(CommitError::Unknown(lost()))),
                    2 => (true, Err(CommitError::Unknown(lost()))),
                    _ => (true, Ok(())),
                };

                table.held = false;
                table.note(Actor::Producer, if applied { "commits" } else { "does not commit" });
                if applied {
                    table.commit();
                }

                // The notification can be lost, because the broker does not acknowledge it.
                match marked.ended(&answer).filter(|_| self.draw.chance(70)) {
                    Some(((), End::Commit(_))) => table.notify_commit(),
                    Some(((), End::Rollback(_))) => table.notify_rollback(),
                    None => {}
                }
                Producer::Over
            }
            Producer::Over => Producer::Over,
        };
    }

    /// Starts a check-back at a member that uses either the producer's database or the unrelated one.
    fn ask(&mut self) {
        let store = if self.draw.chance(75) { self.home.clone() } else { self.unrelated.clone() };
        let question = Question {
            key: self.key.clone(),
            topic: "orders".into(),
            store: Some(HOME.into()),
            begun_at_micros: Some(0),
        };
        self.answering.push(Box::pin(async move { check(&store, &question, &Spans::default()).await }));
    }

    /// Runs one step of a random pending check-back.
    fn answer(&mut self) {
        if self.answering.is_empty() {
            return;
        }
        let place = self.draw.index(self.answering.len());
        let mut context = Context::from_waker(Waker::noop());
        let Poll::Ready(verdict) = self.answering[place].as_mut().poll(&mut context) else { return };
        drop(self.answering.remove(place));
        let mut table = self.home.table();
        match verdict {
            Verdict::Commit(_) => {
                table.note(Actor::Operator, "answers commit");
                table.notify_commit();
            }
            Verdict::Rollback(_) => {
                table.note(Actor::Operator, "answers rollback");
                table.notify_rollback();
            }
            Verdict::Unknown(_) => table.note(Actor::Operator, "answers unknown"),
        }
    }

    /// Deletes the marker if it is old enough and the transaction was rolled back or its message is visible.
    fn forget(&mut self) {
        let mut table = self.home.table();
        let over = table.marker == Some(Marker::RolledBack) || table.visible;
        let old = table.now.saturating_sub(table.marked_at) >= Spans::default().keep();
        if table.marker.is_some() && over && old && self.answering.is_empty() {
            table.marker = None;
            table.note(Actor::Store, "purges the marker");
        }
    }
}

fn micros(span: Duration) -> i64 {
    i64::try_from(span.as_micros()).expect("simulated time fits into an i64")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_visible_only_if_its_transaction_committed() {
        for seed in 0..20_000 {
            let mut log = RunLog::new(Monotonic::default(), false);

            run(seed, &mut log);

            assert_eq!(log.violation, None, "seed {seed}");
        }
    }
}
