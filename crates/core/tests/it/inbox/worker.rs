//! How the worker acknowledges, parks, dead-letters and retries deliveries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_core::consumer::{
    AnyReceipt, Batch, ConflictPolicy, ConsumerSettings, ConsumerTotals, DeadLetters, News, Report, Worker,
    WorkerContext,
};
use consign_core::delivery::{Delivery, Message};
use consign_core::event::EventId;
use consign_core::filter::{DuplicateFilter, Hint};
use consign_core::guard::{Guard, Step as GuardStep};
use consign_core::inbox::{Inbox, Unit};
use consign_core::lease::Publish;
use consign_core::operation::Operation;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness, StoreError};
use consign_core::route::{DestinationName, Route};
use consign_core::time::Monotonic;

use super::memory::{Award, Fault, Handle, Memory, Step, run};
use super::{delivery, operation, refused};
use crate::harness::{confirmed, seconds};

pub struct RecordingDestination {
    answer: fn() -> Outcome,
    kept: Arc<Mutex<Vec<Publish>>>,
}

impl Destination for RecordingDestination {
    async fn publish(&self, _: PublishMode, publish: Publish) -> Outcome {
        self.kept.lock().unwrap().push(publish);
        (self.answer)()
    }

    async fn readiness_after(&self, _: &Readiness) -> Readiness {
        std::future::pending().await
    }
}

pub const START: Monotonic = Monotonic::new(Duration::from_secs(1000));

/// Surroundings that log every call, and signal shutdown after `pauses_max` sleeps.
#[derive(Clone, Default)]
pub struct Process {
    log: Arc<Mutex<Vec<String>>>,
    pauses: Arc<Mutex<Vec<Duration>>>,
    pub pauses_max: usize,
    pub pauses_take_time: bool,
    fraction: f64,
    passed: Arc<Mutex<Duration>>,
    has_rested: Arc<AtomicBool>,
}

impl Process {
    fn note(&self, line: impl Into<String>) {
        self.log.lock().unwrap().push(line.into());
    }
}

impl WorkerContext for Process {
    async fn pause(&self, span: Duration) -> bool {
        let mut pauses = self.pauses.lock().unwrap();
        pauses.push(span);
        *self.passed.lock().unwrap() += if self.pauses_take_time { span } else { Duration::ZERO };
        pauses.len() <= self.pauses_max
    }

    fn now(&self) -> Monotonic {
        START.plus(*self.passed.lock().unwrap())
    }

    fn fraction(&self) -> f64 {
        self.fraction
    }

    fn fresh_id(&self) -> String {
        "fresh".into()
    }

    fn wake_parked(&self) {
        self.note("wake parked");
    }

    fn wake_held(&self) {
        self.note("wake held");
    }

    fn halt(&self, reason: String) {
        self.note(format!("halt: {reason}"));
    }

    fn rest(&self) {
        self.has_rested.store(true, Ordering::Relaxed);
        self.note("rest");
    }

    fn resume(&self) {
        // Every batch calls `resume`, so log it only after a `rest`.
        if self.has_rested.load(Ordering::Relaxed) {
            self.note("resume");
        }
    }

    fn tell(&self, news: &News<'_>) {
        self.note(match news {
            News::Processed { processed, .. } => format!("processed: {processed:?}"),
            News::Acknowledged => "acknowledged".into(),
            News::Refused { error, .. } => format!("refused: {error}"),
            News::InHand { rows, tries, .. } => format!("unacknowledged: {rows} after {tries} tries"),
            News::Parking { reason, attempts, .. } => {
                format!("parking: {reason:?} after {attempts} attempts")
            }
            News::NotParked { error, .. } => format!("not parked: {error}"),
            News::Unread { reason, attempt } => format!("unread at attempt {attempt}: {reason}"),
            News::Pausing { reason, lasts, .. } => format!("pausing for {lasts:?}: {reason}"),
            News::GoingOn { after, .. } => format!("going on after {after:?}"),
            News::Dead { key, reason } => format!("dead: {key:?} {reason}"),
            News::NotDead { key, why } => format!("not dead: {key:?} {why}"),
        });
    }
}

pub struct FixedFilter {
    hint: Hint,
    entries: Arc<Mutex<Vec<String>>>,
}

impl DuplicateFilter for FixedFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        vec![self.hint; operations.len()]
    }

    async fn remember(&self, operations: &[&Operation]) {
        self.entries.lock().unwrap().extend(operations.iter().map(|operation| operation.key.clone()));
    }
}

pub struct Consumer {
    pub memory: Memory,
    pub worker: Worker<Memory, RecordingDestination, FixedFilter, Process>,
    process: Process,
    pub kept: Arc<Mutex<Vec<Publish>>>,
    entries: Arc<Mutex<Vec<String>>>,
}

impl Consumer {
    pub fn new(memory: Memory) -> Self {
        Self::over(memory, DeadLetters::Table, Hint::Unknown)
    }

    pub fn with_dead_letters(memory: Memory, answer: fn() -> Outcome) -> Self {
        let route = Route { destination: DestinationName::new("dead"), key: "points".into() };
        let destination = RecordingDestination { answer, kept: Arc::default() };
        Self::over(memory, DeadLetters::Destination(Arc::new(destination), route), Hint::Unknown)
    }

    pub fn over(memory: Memory, dead_letters: DeadLetters<RecordingDestination>, hint: Hint) -> Self {
        let process = Process { pauses_max: usize::MAX, fraction: 1.0, ..Process::default() };
        let kept = match &dead_letters {
            DeadLetters::Destination(destination, _) => Arc::clone(&destination.kept),
            DeadLetters::Table => Arc::default(),
        };
        let entries = Arc::default();
        let worker = Worker::new(
            "points-award",
            Arc::new(Inbox::new(memory.clone())),
            Arc::new(dead_letters),
            Arc::new(FixedFilter { hint, entries: Arc::clone(&entries) }),
            settings(),
            process.clone(),
        );
        Self { memory, worker, process, kept, entries }
    }

    pub fn deliver(&self, operation: Operation, award: Award) -> Report {
        self.deliver_message(Message::default(), operation, award, false)
    }

    pub fn deliver_message(
        &self,
        message: Message,
        operation: Operation,
        handler: Award,
        overdue: bool,
    ) -> Report {
        let Delivery { mut receipt, .. } = delivery(&self.memory);
        // Only a parked delivery knows its failed attempts; a broker's redelivery does not.
        receipt.refusals = message.delivery_count.checked_sub(1).filter(|_| !message.redelivered);
        receipt.stays = message.source == STAYING;
        let delivery = AnyReceipt::from_broker(Delivery { message, receipt });
        self.process_batch(vec![Unit { delivery, operation, handler }], overdue)
    }

    /// Delivers the operations in one batch.
    pub fn deliver_all(&self, work: impl Iterator<Item = (Operation, Award)>) -> ConsumerTotals {
        let next = || AnyReceipt::from_broker(delivery(&self.memory));
        let units = work.map(|(operation, handler)| Unit { delivery: next(), operation, handler });
        self.process_batch(units.collect(), false).totals
    }

    pub fn process_batch(
        &self,
        units: Vec<Unit<AnyReceipt<Handle, Memory>, Award>>,
        overdue: bool,
    ) -> Report {
        run(self.worker.process(Batch { worker: 0, units, invalid: None, look_first: false, overdue }))
    }

    /// Fails the key `k`, applies another key so that `k` is a poison message, and fails `k` again in `message`.
    pub fn fail_as_poison(&self, message: Message) -> Report {
        self.deliver(operation("k", 1), refused());
        self.deliver(operation("neighbour", 1), Award(Ok(())));
        self.deliver_message(message, operation("k", 1), refused(), false)
    }

    pub fn pass(&self, span: Duration) {
        *self.process.passed.lock().unwrap() += span;
    }

    pub fn log(&self) -> Vec<String> {
        self.process.log.lock().unwrap().clone()
    }

    pub fn pauses(&self) -> Vec<Duration> {
        self.process.pauses.lock().unwrap().clone()
    }

    pub fn halted(&self) -> bool {
        self.log().iter().any(|line| line.starts_with("halt"))
    }

    fn end(&self) -> Option<Step> {
        self.memory.steps().last().cloned()
    }
}

fn settings() -> ConsumerSettings {
    ConsumerSettings {
        workers: 1,
        batch: 8,
        batch_bytes: 1024,
        linger: Duration::ZERO,
        attempts_max: 3,
        retry_delay: seconds(2),
        gap_wait: seconds(7),
        on_conflict: ConflictPolicy::RecordAndAck,
        publish_deadline: seconds(5),
    }
}

/// A source whose failed deliveries must return to the broker.
pub const STAYING: &str = "ordered group";

pub fn delivered(delivery_count: u32) -> Message {
    Message { delivery_count, ..Message::default() }
}

pub fn unavailable_store() -> Fault {
    Fault::Fails(Step::Mark, StoreError::Unavailable("down".into()))
}

fn step(key: &str, version: i64) -> Operation {
    let step = GuardStep::Sequential { version, first: 1 };
    Operation { guard: Some(Guard { aggregate: "a".into(), step }), ..operation(key, 1) }
}

#[test]
fn an_applied_delivery_is_reported_between_its_commit_and_its_ack() {
    let consumer = Consumer::new(Memory::default());

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!(report.totals, ConsumerTotals { applied: 1, batches: 1, ..ConsumerTotals::default() });
    assert_eq!(consumer.log(), ["processed: Applied", "acknowledged"]);
    assert_eq!((report.course.rows, report.course.repeats, report.course.refused), (1, 0, 0));
}

#[test]
fn duplicates_and_conflicts_have_separate_totals_and_one_batch_statistic() {
    let consumer = Consumer::new(Memory::default());
    consumer.deliver(operation("k", 1), Award(Ok(())));

    let duplicate = consumer.deliver(operation("k", 1), Award(Ok(())));
    let conflict = consumer.deliver(operation("k", 2), Award(Ok(())));

    assert_eq!((duplicate.totals.duplicates, duplicate.course.repeats), (1, 1));
    assert_eq!((conflict.totals.conflicts, conflict.course.repeats), (1, 1));
    assert_eq!(consumer.end(), Some(Step::Ack));
}

#[test]
fn a_step_that_is_applied_wakes_the_steps_that_wait_for_it() {
    let consumer = Consumer::new(Memory::default());

    consumer.deliver(step("first", 1), Award(Ok(())));
    let stale = consumer.deliver(step("earlier", 0), Award(Ok(())));

    assert_eq!(stale.totals.stale, 1);
    let log = consumer.log();
    assert_eq!(log.iter().filter(|line| *line == "wake parked").count(), 1, "{log:?}");
}

#[test]
fn a_conflict_goes_to_the_dead_letters_where_the_policy_says_so() {
    let mut consumer = Consumer::new(Memory::default());
    consumer.worker.settings.on_conflict = ConflictPolicy::DeadLetter;
    consumer.deliver(operation("k", 1), Award(Ok(())));

    let report = consumer.deliver(operation("k", 2), Award(Ok(())));

    assert_eq!((report.totals.conflicts, report.totals.dead), (1, 1));
    assert_eq!(consumer.memory.dead(), ["points-award k: conflict: same business key, different content"]);
    assert_eq!(consumer.end(), Some(Step::PutAside));
}

#[test]
fn a_conflict_is_returned_and_stops_the_consumer_where_the_policy_says_so() {
    let mut consumer = Consumer::new(Memory::default());
    consumer.worker.settings.on_conflict = ConflictPolicy::Stop;
    consumer.deliver(operation("k", 1), Award(Ok(())));

    let report = consumer.deliver(operation("k", 2), Award(Ok(())));

    assert_eq!((report.totals.conflicts, report.totals.retried), (1, 1));
    assert_eq!(consumer.end(), Some(Step::Retry));
    let halt = r#"halt: conflict on "k": see consign conflicts list"#;
    assert!(consumer.log().contains(&halt.into()), "{:?}", consumer.log());
}

#[test]
fn a_failed_delivery_is_parked_for_longer_with_every_attempt() {
    let consumer = Consumer::new(Memory::default());

    for attempt in [0, 1, 2] {
        let report = consumer.deliver_message(delivered(attempt), operation("k", 1), refused(), false);
        assert_eq!((report.totals.parked, report.course.refused), (1, 1));
    }

    let parked = |attempts: u32, delay: &str| {
        format!("Retry None after {attempts} attempts for {delay}: 0 rows matched, not 1")
    };
    assert_eq!(consumer.memory.parked(), [parked(1, "2s"), parked(1, "2s"), parked(2, "4s")]);
    assert_eq!(consumer.end(), Some(Step::Ack));
    assert_eq!(
        consumer.log()[6..],
        ["refused: 0 rows matched, not 1", "parking: Retry after 2 attempts", "wake parked"]
    );
}

#[test]
fn a_delivery_that_fails_its_last_attempt_is_dead_lettered() {
    let consumer = Consumer::new(Memory::default());

    let report = consumer.fail_as_poison(delivered(3));

    assert_eq!((report.totals.dead, report.totals.parked), (1, 0));
    assert_eq!(consumer.memory.dead(), ["points-award k: 0 rows matched, not 1"]);
    assert_eq!(consumer.log().last().unwrap(), r#"dead: Some("k") 0 rows matched, not 1"#);
}

#[test]
fn waiting_for_a_step_counts_no_attempt() {
    let consumer = Consumer::new(Memory::default());

    consumer.deliver_message(delivered(2), step("second", 2), Award(Ok(())), false);

    let gap = r#"Gap Some(("a", 2)) after 1 attempts for 7s: version 2 of a came before version 1"#;
    assert_eq!(consumer.memory.parked(), [gap]);
}

#[test]
fn a_version_gap_that_times_out_is_dead_lettered() {
    let consumer = Consumer::new(Memory::default());
    // The previous version may have been waiting in the queue before this process started.
    let early = consumer.deliver_message(delivered(1), step("second", 2), Award(Ok(())), true);
    assert_eq!((early.totals.dead, early.totals.parked), (0, 1));
    consumer.pass(seconds(7));

    let report = consumer.deliver_message(delivered(1), step("second", 2), Award(Ok(())), true);

    assert_eq!((report.totals.dead, report.totals.parked), (1, 0));
}

#[test]
fn pauses_double_up_to_a_minute_and_jitter_takes_up_to_half() {
    let mut consumer = Consumer::new(Memory::default());
    consumer.worker.settings.attempts_max = u32::MAX;
    consumer.worker.surroundings.fraction = 0.5;

    for attempt in [1, 3, 6, 7, 100] {
        consumer.deliver_message(delivered(attempt), operation("k", 1), refused(), false);
    }

    let delays = ["for 1.5s:", "for 6s:", "for 45s:", "for 45s:", "for 45s:"];
    for (parked, delay) in consumer.memory.parked().iter().zip(delays) {
        assert!(parked.contains(delay), "{parked} is not {delay}");
    }
}

#[test]
fn an_unavailable_store_is_retried_in_memory_with_backoff() {
    let consumer = Consumer::new(Memory::failing([unavailable_store(), unavailable_store()]));

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!(report.totals.applied, 1);
    assert_eq!(consumer.pauses(), [seconds(2), seconds(4)]);
    assert_eq!(consumer.log()[..2], ["unacknowledged: 1 after 1 tries", "unacknowledged: 1 after 2 tries"]);
    assert_eq!(consumer.end(), Some(Step::Ack));
}

#[test]
fn unacknowledged_deliveries_return_to_the_broker_at_shutdown() {
    let mut consumer = Consumer::new(Memory::failing([unavailable_store()]));
    consumer.worker.surroundings.pauses_max = 0;

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!((report.totals.retried, report.totals.applied), (1, 0));
    assert_eq!(consumer.memory.retries(), [Duration::ZERO]);
}

#[test]
fn without_a_parking_table_failures_are_counted_in_memory() {
    let missing = Fault::Fails(Step::Park, StoreError::Schema("no table".into()));
    let consumer = Consumer::new(Memory::failing(vec![missing; 3]));

    for _ in 0..2 {
        let report = consumer.deliver(operation("k", 1), refused());
        assert_eq!((report.totals.retried, report.totals.dead), (1, 0));
    }
    let report = consumer.deliver(operation("k", 1), refused());

    assert_eq!(report.totals.dead, 1);
    assert_eq!(consumer.memory.retries(), [seconds(2), seconds(4)]);
}

#[test]
fn a_delivery_that_is_applied_in_the_end_starts_counting_anew() {
    let missing = Fault::Fails(Step::Park, StoreError::Schema("no table".into()));
    let consumer = Consumer::new(Memory::failing(vec![missing; 3]));
    consumer.deliver(operation("k", 1), refused());
    consumer.deliver(operation("k", 1), refused());
    consumer.deliver(operation("k", 1), Award(Ok(())));

    let other = consumer.deliver(operation("other", 1), refused());

    assert_eq!(other.totals.retried, 1);
    assert_eq!(consumer.memory.retries().last(), Some(&seconds(2)));
}

#[test]
fn a_dead_letter_says_why_it_is_dead_and_where_it_came_from() {
    let consumer = Consumer::with_dead_letters(Memory::default(), confirmed);
    let headers = vec![("trace".into(), "t1".into())];
    let message = Message { headers, source: "orders".into(), body: "{}".into(), ..delivered(3) };

    let report = consumer.fail_as_poison(message);

    assert_eq!(report.totals.dead, 1);
    let kept = consumer.kept.lock().unwrap();
    let [publish] = &kept[..] else { panic!("{kept:?}") };
    assert_eq!(publish.event.id, EventId::stored("fresh"));
    assert_eq!(publish.event.payload.as_deref(), Some(&b"{}"[..]));
    assert_eq!(publish.deadline, Monotonic::new(seconds(1005)));
    let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    assert_eq!(
        publish.event.headers,
        [
            header("trace", "t1"),
            header("consign-dead-consumer", "points-award"),
            header("consign-dead-source", "orders"),
            header("consign-dead-reason", "0 rows matched, not 1"),
        ]
    );
}

#[test]
fn an_invalid_message_is_dead_lettered_once_another_was_applied() {
    let consumer = Consumer::new(Memory::default());
    let refuse = || run(consumer.worker.refuse(delivery(&consumer.memory), "no such field".into())).totals;

    let early = [refuse(), refuse()];
    consumer.deliver(operation("k", 1), Award(Ok(())));
    let late = refuse();

    assert_eq!(early.map(|totals| (totals.parked, totals.dead)), [(1, 0); 2]);
    assert_eq!((late.parked, late.dead), (0, 1));
    assert_eq!(consumer.memory.parked()[0], "Held None after 1 attempts for 3s: no such field");
    assert_eq!(consumer.memory.dead(), ["points-award no key: no such field"]);
}

#[test]
fn a_delivery_that_was_never_processed_is_returned_at_once() {
    let consumer = Consumer::new(Memory::default());

    run(consumer.worker.return_unprocessed(delivery(&consumer.memory)));

    assert_eq!(consumer.memory.retries(), [Duration::ZERO]);
}

#[test]
fn only_applied_operations_are_added_to_the_filter() {
    let consumer = Consumer::new(Memory::default());

    consumer.deliver(operation("applied", 1), Award(Ok(())));
    consumer.deliver(operation("applied", 2), Award(Ok(())));
    consumer.deliver(operation("refused", 1), refused());

    assert_eq!(*consumer.entries.lock().unwrap(), ["applied"]);
}

#[test]
fn a_hint_is_checked_against_the_marker_before_it_is_believed() {
    let consumer = Consumer::over(Memory::default(), DeadLetters::Table, Hint::Repeat);

    let first = consumer.deliver(operation("k", 1), Award(Ok(())));
    let second = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!((first.totals.applied, second.totals.duplicates), (1, 1));
    assert_eq!(
        consumer.memory.steps()[0],
        Step::ReadMarker,
        "a likely duplicate is read before any transaction"
    );
}

#[test]
fn totals_add_up_field_by_field() {
    let times = |factor: u64| ConsumerTotals {
        applied: 3 * factor,
        duplicates: 4 * factor,
        conflicts: 5 * factor,
        stale: 6 * factor,
        parked: 7 * factor,
        retried: 8 * factor,
        dead: 9 * factor,
        receipts_lost: 10 * factor,
        batches: 11 * factor,
    };
    let mut sum = times(1);

    sum += times(100);

    assert_eq!(sum, times(101));
}

fn lost_at(step: Step) -> Consumer {
    Consumer::new(Memory::failing([Fault::Fails(step, StoreError::Unavailable("channel closed".into()))]))
}

/// The commit stands, and the broker redelivers the message.
#[test]
fn an_ack_on_a_closed_channel_counts_as_a_lost_receipt() {
    let consumer = lost_at(Step::Ack);

    let report = consumer.deliver(operation("k", 1), Award(Ok(())));

    assert_eq!((report.totals.applied, report.totals.receipts_lost), (1, 1));
    assert_eq!(consumer.log(), ["processed: Applied"]);
}

#[test]
fn a_parked_delivery_whose_channel_is_gone_is_parked_all_the_same() {
    let report = lost_at(Step::Ack).deliver(operation("k", 1), refused());

    assert_eq!((report.totals.parked, report.totals.receipts_lost), (1, 1));
}

#[test]
fn a_failed_return_or_dead_letter_move_counts_as_a_lost_receipt() {
    let closed = Fault::Fails(Step::Retry, StoreError::Unavailable("channel closed".into()));
    let mut stopped = Consumer::new(Memory::failing([unavailable_store(), closed]));
    stopped.worker.surroundings.pauses_max = 0;

    let retried = stopped.deliver(operation("k", 1), Award(Ok(())));
    let consumer = lost_at(Step::PutAside);

    let dead = consumer.fail_as_poison(delivered(3));

    assert_eq!((retried.totals.retried, retried.totals.receipts_lost), (0, 1));
    assert_eq!((dead.totals.dead, dead.totals.receipts_lost), (0, 1));
}

#[test]
fn the_acknowledgements_of_a_batch_do_not_wait_for_each_other() {
    let consumer = Consumer::new(Memory::default());
    let unit = |key| {
        let mut delivery = delivery(&consumer.memory);
        delivery.receipt.acks_per_write = 3;
        Unit {
            delivery: AnyReceipt::from_broker(delivery),
            operation: operation(key, 1),
            handler: Award(Ok(())),
        }
    };

    let report = consumer.process_batch(["a", "b", "c"].map(unit).into(), false);

    assert_eq!((report.totals.applied, report.totals.receipts_lost), (3, 0));
    assert_eq!(consumer.log().iter().filter(|line| *line == "acknowledged").count(), 3);
}
