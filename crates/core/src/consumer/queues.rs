//! Worker queues, in which deliveries are collected into batches. Each queue runs one batch at a time. An
//! aggregate always uses the same queue, so the workers of one process do not contend for its locks.
//!
//! The consumer passes each delivery to [`WorkerQueues::accept`], gets batches from [`WorkerQueues::take`], and
//! calls [`WorkerQueues::finished`] after each. Failures make a queue's batches smaller, and clean batches let them
//! grow again. `R` is the type of a delivery's receipt, and `H` that of its handler.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::consumer::Wait;
use crate::consumer::order::{AGGREGATE_ID, is_sequential};
use crate::delivery::{Delivery, Message};
use crate::inbox::Unit;
use crate::operation::Operation;
use crate::ports::ParkReason;

/// Above this share of duplicates, markers are read before the transaction. One duplicate rolls back a whole
/// transaction, whereas the read costs one round trip.
const DUPLICATE_SHARE_TO_PREREAD: f64 = 0.02;
/// Above this share of failed deliveries the batch size is halved, because each failure splits its batch.
const FAILURE_SHARE_TO_SHRINK: f64 = 0.05;
/// Failures never shrink a batch below this size.
const BATCH_ROWS_MIN: usize = 8;

/// The size limits of a batch.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Maximum number of deliveries.
    pub rows: usize,
    /// Maximum payload bytes. A larger delivery forms a batch of its own.
    pub bytes: usize,
}

#[derive(Debug)]
enum Entry<R, H> {
    Valid(Unit<R, H>),
    /// A message that cannot be parsed, with the reason.
    Invalid(Delivery<R>, String),
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts, not states")]
struct WaitingUnit<R, H> {
    entry: Entry<R, H>,
    /// The delivery failed before, so it runs alone and cannot roll back another batch.
    suspect: bool,
    /// The wait for the previous version of its aggregate has timed out.
    overdue: bool,
    /// The broker may have delivered the message before, so its marker may exist.
    redelivered: bool,
    /// The delivery has waited behind another one of its aggregate. Such deliveries go first and in full batches,
    /// because a busy aggregate's new messages are parked until none is left.
    catches_up: bool,
}

/// Deliveries to process in one transaction, or in several if some of them fail.
#[derive(Debug)]
pub struct Batch<R, H> {
    /// Index of the queue that the batch came from.
    pub worker: usize,
    /// The deliveries, in order.
    pub units: Vec<Unit<R, H>>,
    /// In place of units, a message that cannot be parsed, with the reason.
    pub invalid: Option<(Delivery<R>, String)>,
    /// Whether to read the markers before the transaction, because duplicates are likely.
    pub look_first: bool,
    /// Whether the batch is a single delivery whose wait for an earlier version has timed out.
    pub overdue: bool,
}

/// Statistics of a finished batch, used to size the next batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct Course {
    /// Deliveries processed.
    pub rows: usize,
    /// Duplicates and conflicts among them.
    pub repeats: usize,
    /// Failed deliveries among them.
    pub refused: usize,
}

#[derive(Debug)]
struct WorkerQueue<R, H> {
    waiting: VecDeque<WaitingUnit<R, H>>,
    busy: bool,
    /// Whether the running batch has deliveries that have waited behind others.
    catches_up: bool,
    /// Maximum size of the next batch.
    target: usize,
    /// Moving average of the share of duplicates.
    duplicate_share: f64,
}

/// The worker queues of one consumer.
#[derive(Debug)]
pub struct WorkerQueues<R, H> {
    queues: Vec<WorkerQueue<R, H>>,
    bounds: Bounds,
}

impl<R, H> WorkerQueues<R, H> {
    /// Creates `count` empty queues, at least one.
    pub fn new(count: usize, bounds: Bounds) -> Self {
        let queue = || WorkerQueue {
            waiting: VecDeque::new(),
            busy: false,
            catches_up: false,
            target: bounds.rows,
            duplicate_share: 0.0,
        };
        Self { queues: (0..count.max(1)).map(|_| queue()).collect(), bounds }
    }

    /// Appends a delivery to its queue. If the delivery was parked, `wait` says why: its own failure (`Retry`), a
    /// failure that may be systemic (`Held`), a missing earlier version (`Gap`), an earlier delivery of its
    /// aggregate (`Behind`), or an operator's requeue.
    pub fn accept(&mut self, unit: Unit<R, H>, wait: Option<Wait>) {
        let message = &unit.delivery.message;
        let affinity = affinity(Some(&unit.operation), message).to_owned();
        let redelivered = message.redelivered || message.delivery_count > 1;
        let overdue = wait.is_some_and(|wait| wait.reason == ParkReason::Gap && wait.overdue);
        let suspect = overdue
            || wait.is_some_and(|wait| match wait.reason {
                ParkReason::Retry => true,
                ParkReason::Held | ParkReason::Behind => message.delivery_count > 1,
                ParkReason::Gap | ParkReason::Requeued | ParkReason::Dead => false,
            });
        let catches_up = wait.is_some_and(|wait| wait.reason == ParkReason::Behind);
        self.push(
            &affinity,
            WaitingUnit { entry: Entry::Valid(unit), suspect, overdue, redelivered, catches_up },
        );
    }

    /// Appends a message that cannot be parsed, so that it is parked before the later messages of its aggregate run.
    pub fn accept_invalid(&mut self, delivery: Delivery<R>, reason: String) {
        let affinity = affinity(None, &delivery.message).to_owned();
        let entry = Entry::Invalid(delivery, reason);
        self.push(
            &affinity,
            WaitingUnit { entry, suspect: true, overdue: false, redelivered: false, catches_up: false },
        );
    }

    fn push(&mut self, affinity: &str, waiting: WaitingUnit<R, H>) {
        let mut hasher = DefaultHasher::new();
        affinity.hash(&mut hasher);
        let count = self.queues.len() as u64;
        let queue = usize::try_from(hasher.finish() % count).expect("the remainder is below the queue count");
        let queue = &mut self.queues[queue].waiting;
        let place = if waiting.catches_up { queue.partition_point(|it| it.catches_up) } else { queue.len() };
        queue.insert(place, waiting);
    }

    /// Returns true if all queues are empty and no batch is running.
    pub fn idle(&self) -> bool {
        self.queues.iter().all(|queue| !queue.busy && queue.waiting.is_empty())
    }

    /// Returns true if every queue holds a full batch, so that fetching more would only use memory.
    pub fn full(&self) -> bool {
        self.queues.iter().all(|queue| queue.waiting.len() >= self.bounds.rows)
    }

    /// Returns true if an idle queue holds deliveries, but less than a full batch.
    pub fn partial(&self) -> bool {
        self.queues
            .iter()
            .any(|queue| !queue.busy && !queue.waiting.is_empty() && queue.waiting.len() < queue.target)
    }

    /// Takes the next batch from an idle queue. The batch must be full unless `partial` is true.
    pub fn take(&mut self, partial: bool) -> Option<Batch<R, H>> {
        let ready = |queue: &WorkerQueue<R, H>| {
            !queue.busy && !queue.waiting.is_empty() && (partial || queue.waiting.len() >= queue.target)
        };
        let index = self.queues.iter().position(ready)?;
        let bytes_max = self.bounds.bytes;
        let queue = &mut self.queues[index];

        let mut units = Vec::with_capacity(queue.target.min(queue.waiting.len()));
        let mut invalid = None;
        let mut bytes = 0;
        let mut redelivered = false;
        let mut overdue = false;
        while let Some(next) = queue.waiting.front() {
            let size = match &next.entry {
                Entry::Valid(unit) => unit.delivery.message.body.len(),
                Entry::Invalid(..) => 0,
            };
            let rows_max = if next.catches_up { self.bounds.rows } else { queue.target };
            let fits = units.len() < rows_max && bytes + size <= bytes_max && !next.suspect;
            if !units.is_empty() && !fits {
                break;
            }

            let next = queue.waiting.pop_front().expect("the queue is not empty");
            bytes += size;
            redelivered |= next.redelivered;
            let alone = next.suspect;
            overdue = next.overdue;
            queue.catches_up |= next.catches_up;
            match next.entry {
                Entry::Valid(unit) => units.push(unit),
                Entry::Invalid(delivery, reason) => invalid = Some((delivery, reason)),
            }
            if alone {
                break;
            }
        }

        queue.busy = true;
        let look_first = redelivered || queue.duplicate_share > DUPLICATE_SHARE_TO_PREREAD;
        Some(Batch { worker: index, units, invalid, look_first, overdue })
    }

    /// Marks a queue as idle, and adjusts its batch size to the statistics of the finished batch.
    pub fn finished(&mut self, queue: usize, course: Course) {
        let queue = &mut self.queues[queue];
        queue.busy = false;
        let has_caught_up = std::mem::take(&mut queue.catches_up);
        if course.rows == 0 {
            return;
        }
        let share = |part: usize| f64::from(u32::try_from(part).unwrap_or(u32::MAX)) / rows(course.rows);
        // An exponential moving average, in which the latest batch has a weight of one fifth.
        queue.duplicate_share = queue.duplicate_share.mul_add(0.8, 0.2 * share(course.repeats));
        if has_caught_up {
            // The aggregate's new messages are parked until none waits, so they must come slower than the others go.
            queue.target = BATCH_ROWS_MIN.min(self.bounds.rows);
        } else if share(course.refused) > FAILURE_SHARE_TO_SHRINK && course.rows > BATCH_ROWS_MIN {
            queue.target = (queue.target / 2).max(BATCH_ROWS_MIN.min(self.bounds.rows));
        } else if course.refused == 0 {
            queue.target = (queue.target * 2).min(self.bounds.rows);
        }
    }

    /// Removes and returns all queued deliveries.
    pub fn drain(&mut self) -> Vec<Delivery<R>> {
        let delivery = |waiting: WaitingUnit<R, H>| match waiting.entry {
            Entry::Valid(Unit { delivery, .. }) | Entry::Invalid(delivery, _) => delivery,
        };
        self.queues.iter_mut().flat_map(|queue| queue.waiting.drain(..)).map(delivery).collect()
    }
}

/// Returns the key that selects a delivery's queue: its aggregate, as in `order.rs`, or else the business key, so that
/// duplicates never wait for each other's marker lock.
fn affinity<'a>(operation: Option<&'a Operation>, message: &'a Message) -> &'a str {
    let of_event = message.header(AGGREGATE_ID).filter(|id| !id.is_empty() && !is_sequential(operation));
    let of_guard = operation.and_then(|it| it.guard.as_ref()).map(|guard| guard.aggregate.as_str());
    of_event
        .or(of_guard)
        .or_else(|| message.key())
        .or(operation.map(|it| it.key.as_str()))
        .unwrap_or_default()
}

fn rows(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::Position;
    use crate::guard::{Guard, Step};
    use bytes::Bytes;

    const BOUNDS: Bounds = Bounds { rows: 4, bytes: 100 };

    fn unit(key: &str, message: Message) -> Unit<(), ()> {
        let operation = Operation { key: key.into(), ..Operation::default() };
        Unit { delivery: Delivery { message, receipt: () }, operation, handler: () }
    }

    fn waiting(key: &str, bytes: usize) -> WaitingUnit<(), ()> {
        let body = Bytes::from(vec![b'x'; bytes]);
        let message = Message { id: Some(key.into()), body, ..Message::default() };
        WaitingUnit {
            entry: Entry::Valid(unit(key, message)),
            suspect: false,
            overdue: false,
            redelivered: false,
            catches_up: false,
        }
    }

    fn one_queue(keys: &[&str]) -> WorkerQueues<(), ()> {
        let mut queues = WorkerQueues::new(1, BOUNDS);
        for key in keys {
            queues.push(key, waiting(key, 1));
        }
        queues
    }

    fn keys(batch: &Batch<(), ()>) -> Vec<&str> {
        batch.units.iter().map(|unit| unit.operation.key.as_str()).collect()
    }

    #[test]
    fn a_queue_runs_one_batch_at_a_time_and_in_order() {
        let mut queues = one_queue(&["a", "b", "c", "d", "e"]);

        let first = queues.take(false).unwrap();
        assert_eq!(keys(&first), ["a", "b", "c", "d"]);
        assert!(queues.take(true).is_none(), "the queue is busy");
        queues.finished(first.worker, Course { rows: 4, ..Course::default() });

        assert!(queues.take(false).is_none(), "one delivery is not a full batch");
        assert_eq!(keys(&queues.take(true).unwrap()), ["e"]);
    }

    #[test]
    fn an_aggregate_always_uses_the_same_queue() {
        let mut queues = WorkerQueues::new(4, Bounds { rows: 100, bytes: 1000 });
        for number in 0..40 {
            queues.push(&format!("order:{}", number % 5), waiting(&format!("order:{}", number % 5), 1));
        }

        let mut homes = std::collections::BTreeMap::new();
        while let Some(batch) = queues.take(true) {
            for unit in &batch.units {
                let home = homes.entry(unit.operation.key.clone()).or_insert(batch.worker);
                assert_eq!(*home, batch.worker, "{}", unit.operation.key);
            }
        }
        assert_eq!(homes.len(), 5);
    }

    #[test]
    fn a_batch_is_bounded_by_bytes_but_takes_one_delivery_of_any_size() {
        let mut queues = WorkerQueues::new(1, BOUNDS);
        for (key, bytes) in [("huge", 500), ("a", 60), ("b", 60)] {
            queues.push(key, waiting(key, bytes));
        }

        for expected in ["huge", "a", "b"] {
            let batch = queues.take(true).unwrap();
            assert_eq!(keys(&batch), [expected]);
            queues.finished(batch.worker, Course::default());
        }
    }

    #[test]
    fn a_suspected_poison_message_runs_alone() {
        let mut queues = one_queue(&["a"]);
        queues.push("s", WaitingUnit { suspect: true, ..waiting("s", 1) });
        queues.push("b", waiting("b", 1));

        for expected in [["a"], ["s"], ["b"]] {
            let batch = queues.take(true).unwrap();
            assert_eq!(keys(&batch), expected);
            queues.finished(batch.worker, Course::default());
        }
    }

    #[test]
    fn markers_are_read_first_only_while_duplicates_are_common() {
        let mut queues = one_queue(&[]);
        let mut next = |course: Course| {
            queues.push("k", waiting("k", 1));
            let batch = queues.take(true).unwrap();
            queues.finished(batch.worker, course);
            batch.look_first
        };

        assert!(!next(Course { rows: 10, repeats: 3, refused: 0 }));
        assert!(next(Course { rows: 10, repeats: 3, refused: 0 }));
        for _ in 0..20 {
            next(Course { rows: 10, ..Course::default() });
        }
        assert!(!next(Course::default()));
    }

    #[test]
    fn a_redelivery_is_looked_up_first() {
        let mut queues = one_queue(&["a"]);
        queues.push("b", WaitingUnit { redelivered: true, ..waiting("b", 1) });

        assert!(queues.take(true).unwrap().look_first);
    }

    /// Queues this delivery and then an ordinary one, and returns the first batch.
    fn accepted(message: Message, wait: Option<Wait>) -> Batch<(), ()> {
        let mut queues = WorkerQueues::new(1, BOUNDS);
        queues.accept(unit("a", message), wait);
        queues.push("b", waiting("b", 1));
        queues.take(true).unwrap()
    }

    #[test]
    fn a_redelivered_flag_or_count_causes_a_marker_read() {
        for (redelivered, delivery_count, look_first) in
            [(false, 0, false), (false, 1, false), (false, 2, true), (false, 3, true), (true, 1, true)]
        {
            let batch = accepted(Message { redelivered, delivery_count, ..Message::default() }, None);

            assert_eq!(batch.look_first, look_first, "{redelivered} and {delivery_count}");
            assert_eq!(keys(&batch), ["a", "b"]);
        }
    }

    #[test]
    fn deliveries_that_have_waited_for_the_order_go_first() {
        let mut queues = one_queue(&["new"]);
        for key in ["first", "second"] {
            let wait = Wait { reason: ParkReason::Behind, overdue: false };
            queues.accept(unit(key, Message::default()), Some(wait));
        }

        assert_eq!(keys(&queues.take(true).unwrap()), ["first", "second", "new"]);
    }

    #[test]
    fn retried_and_overdue_deliveries_run_alone() {
        for (reason, overdue, alone, step_is_overdue) in [
            (ParkReason::Retry, false, true, false),
            (ParkReason::Retry, true, true, false),
            (ParkReason::Gap, false, false, false),
            (ParkReason::Gap, true, true, true),
            (ParkReason::Requeued, false, false, false),
            (ParkReason::Requeued, true, false, false),
        ] {
            let batch = accepted(Message::default(), Some(Wait { reason, overdue }));

            assert_eq!(batch.units.len() == 1, alone, "{reason:?}, {overdue}");
            assert_eq!(batch.overdue, step_is_overdue, "{reason:?}, {overdue}");
        }
    }

    #[test]
    fn the_queue_is_chosen_by_aggregate_then_guard_then_key() {
        let guard = Guard { aggregate: "order:1".into(), step: Step::ApplyIfNewer { version: 1 } };
        let plain = Operation { key: "k".into(), ..Operation::default() };
        let guarded = Operation { guard: Some(guard), ..plain.clone() };
        let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers = vec![header("trace", "t1"), header("consign-aggregate-id", "42")];
        let [mut message, mut foreign] = [Message { headers, ..Message::default() }, Message::default()];
        message.set_record(Some("other".into()), Position::new(0, 0));
        foreign.set_record(Some("user-7".into()), Position::new(0, 0));

        assert_eq!(affinity(Some(&plain), &foreign), "user-7");
        assert_eq!(affinity(Some(&guarded), &message), "42");
        assert_eq!(affinity(Some(&guarded), &foreign), "order:1");
        assert_eq!(affinity(None, &message), "42");
        assert_eq!(affinity(Some(&plain), &Message::default()), "k");
    }

    #[test]
    fn an_invalid_message_runs_alone_and_in_its_turn() {
        let mut queues = one_queue(&["a"]);
        queues.accept_invalid(Delivery { message: Message::default(), receipt: () }, "no key".into());
        queues.push("b", waiting("b", 1));

        for (expected, is_invalid) in [(&["a"][..], false), (&[], true), (&["b"], false)] {
            let batch = queues.take(true).unwrap();
            assert_eq!((&keys(&batch)[..], batch.invalid.is_some()), (expected, is_invalid));
            queues.finished(batch.worker, Course::default());
        }
    }

    fn filled(counts: &[usize]) -> WorkerQueues<(), ()> {
        let mut queues = WorkerQueues::new(counts.len(), BOUNDS);
        for (queue, count) in queues.queues.iter_mut().zip(counts) {
            queue.waiting.extend((0..*count).map(|_| waiting("k", 1)));
        }
        queues
    }

    #[test]
    fn queues_are_idle_when_empty_and_not_running() {
        let mut queues = one_queue(&[]);
        assert!(queues.idle());

        queues.push("a", waiting("a", 1));
        assert!(!queues.idle(), "a delivery is queued");
        let batch = queues.take(true).unwrap();
        assert!(!queues.idle(), "a batch is running");

        queues.finished(batch.worker, Course::default());
        assert!(queues.idle());
    }

    #[test]
    fn queues_are_full_when_each_holds_a_full_batch() {
        for (counts, full) in [([0, 0], false), ([4, 3], false), ([4, 4], true), ([5, 9], true)] {
            assert_eq!(filled(&counts).full(), full, "{counts:?}");
        }
    }

    #[test]
    fn a_batch_is_partial_while_an_idle_queue_is_below_its_target() {
        for (counts, partial) in
            [([0, 0], false), ([0, 3], true), ([4, 0], false), ([4, 4], false), ([9, 1], true)]
        {
            assert_eq!(filled(&counts).partial(), partial, "{counts:?}");
        }

        let mut busy = filled(&[4]);
        busy.take(false).unwrap();
        busy.push("late", waiting("late", 1));
        assert!(!busy.partial(), "the queue is busy");
    }

    #[test]
    fn a_batch_takes_deliveries_up_to_its_last_byte() {
        let mut queues = WorkerQueues::new(1, BOUNDS);
        for (key, bytes) in [("a", 50), ("b", 50), ("c", 1)] {
            queues.push(key, waiting(key, bytes));
        }

        assert_eq!(keys(&queues.take(true).unwrap()), ["a", "b"]);
    }

    #[test]
    fn a_drain_returns_all_queued_deliveries() {
        let mut queues = one_queue(&["a", "b", "c", "d", "e"]);
        queues.take(false).unwrap();
        queues.push("f", waiting("f", 1));

        let drained: Vec<String> = queues.drain().into_iter().filter_map(|it| it.message.id).collect();

        assert_eq!(drained, ["e", "f"]);
        assert!(queues.drain().is_empty());
    }

    fn wide() -> WorkerQueues<(), ()> {
        WorkerQueues::new(1, Bounds { rows: 64, bytes: 1 << 20 })
    }

    /// Queues 64 deliveries, finishes one batch with `course`, and returns that batch's size.
    fn size(queues: &mut WorkerQueues<(), ()>, course: Course) -> usize {
        for number in 0..64 {
            queues.push("k", waiting(&number.to_string(), 1));
        }
        let batch = queues.take(true).unwrap();
        queues.finished(batch.worker, course);
        queues.drain();
        batch.units.len()
    }

    fn failing(rows: usize, refused: usize) -> Course {
        Course { rows, repeats: 0, refused }
    }

    #[test]
    fn failures_shrink_batches_and_clean_batches_grow_them() {
        let mut queues = wide();

        let smaller = [(); 5].map(|()| size(&mut queues, failing(64, 10)));
        let larger = [(); 5].map(|()| size(&mut queues, failing(64, 0)));

        assert_eq!(smaller, [64, 32, 16, 8, 8]);
        assert_eq!(larger, [8, 16, 32, 64, 64]);
    }

    #[test]
    fn rare_failures_and_failures_in_small_batches_keep_the_size() {
        for course in [failing(64, 1), failing(20, 1), failing(8, 8)] {
            let mut queues = wide();
            size(&mut queues, failing(64, 10));

            assert_eq!(size(&mut queues, course), 32);
            assert_eq!(size(&mut queues, failing(64, 0)), 32, "after {course:?}");
        }
    }
}
