//! Examples of rounds. The simulator combines them with faults.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt;

use super::Record::{Absent, Applied, AppliedUnderOtherKey, Failed, NotNeeded};
use super::*;

const MINUTE: Duration = Duration::from_mins(1);
const ROUND_TIME: Duration = Duration::from_secs(2);
const PAGE_ROWS: usize = 3;

/// One outbox, whose consumer accepts every message at once.
#[derive(Default)]
struct Example {
    state: Verification,
    now: Duration,
    /// `Some` for the consumer of another program.
    declared: Option<Declared>,
    sent: BTreeMap<usize, Observation>,
    baseline: Option<Baseline>,
    last_id: usize,
    replayed: Option<usize>,
    rows_read: AtomicUsize,
}

impl Example {
    fn started(declared: Option<Declared>) -> Self {
        let mut example = Self { declared, ..Self::default() };
        example.run(1);
        example
    }

    /// The ids start at 1.
    fn send(&mut self, records: &[Record]) -> &mut Self {
        for &record in records {
            self.last_id += 1;
            let event = Observation {
                event_type: "OrderPaid".into(),
                created_at: Some(self.now + MINUTE / 2),
                has_priority: false,
                declared: self.declared.unwrap_or(Declared::Nothing),
                compaction_key: None,
                record,
            };
            self.sent.insert(self.last_id, event);
        }
        self
    }

    fn event(&mut self, id: usize) -> &mut Observation {
        self.sent.get_mut(&id).unwrap()
    }

    fn run(&mut self, rounds: usize) -> Summary {
        let settings = Settings {
            interval: MINUTE,
            grace: MINUTE,
            processing_time: Duration::ZERO,
            is_foreign: self.declared.is_some(),
            spans_max: 16,
        };
        for _ in 0..rounds {
            self.now += MINUTE;
            let mut round = Round::begin(self.state.clone(), settings, self.now, Progress::Accepted);
            if let Some(baseline) = self.baseline.clone() {
                round.begin_outbox("main", baseline);
            }
            let Ok(()) = round.check("main", self).now_or_never().unwrap();
            let Ok(()) = round.check_for_restore("main", self).now_or_never().unwrap();
            self.state = round.finish(self.now + ROUND_TIME);
        }
        self.state.summary()
    }

    /// Runs rounds, and lists the classes that have events.
    fn after(&mut self, rounds: usize) -> String {
        let it = self.run(rounds);
        let counts = [it.matched, it.failed, it.waiting, it.missing, it.unmatched, it.dropped, it.accepted];
        let names = ["matched", "failed", "waiting", "missing", "unmatched", "dropped", "accepted"];
        let classes = counts.into_iter().zip(names).filter(|(count, _)| *count > 0);
        classes.map(|(count, name)| format!("{count} {name}")).collect::<Vec<_>>().join(", ")
    }

    fn within(&self, range: &Range) -> impl Iterator<Item = (Position, Observation)> {
        let id = |position: &Position| position.event_id.parse::<usize>().unwrap();
        let ids = range.after.as_ref().map_or(0, id) + 1..=id(&range.through);
        let events = self.sent.iter().filter(move |(id, _)| ids.contains(id));
        events.map(|(id, event)| (position(*id), event.clone()))
    }
}

fn position(id: usize) -> Position {
    Position { value: String::new(), event_id: id.to_string() }
}

impl SentEvents for Example {
    type Error = Infallible;

    async fn newest(&self) -> Result<Option<Position>, Infallible> {
        Ok(self.sent.keys().next_back().copied().map(position))
    }

    async fn count(&self, range: &Range) -> Result<RangeCount, Infallible> {
        Ok(RangeCount { sent: self.within(range).count() as u64, has_unsent: false })
    }

    async fn read(&self, range: &Range) -> Result<Page<Observation>, Infallible> {
        let events: Vec<_> = self.within(range).take(PAGE_ROWS).collect();
        self.rows_read.fetch_add(events.len(), Ordering::Relaxed);
        Ok(Page { is_last: events.len() < PAGE_ROWS, events })
    }

    async fn contains(&self, event_id: &str) -> Result<bool, Infallible> {
        Ok(self.sent.keys().chain(&self.replayed).any(|id| id.to_string() == event_id))
    }

    fn has_time(&self) -> bool {
        true
    }
}

#[test]
fn the_period_starts_after_the_events_that_the_first_round_skips() {
    let mut example = Example::default();

    assert_eq!(example.send(&[Absent]).after(5), "");
    assert_eq!(example.run(0).since, Some(MINUTE + ROUND_TIME));
}

#[test]
fn events_that_are_sent_between_the_baseline_and_the_first_round_are_verified() {
    let baseline = Baseline { newest: Some(position(1)), ..Baseline::default() };
    let mut example = Example { baseline: Some(baseline), ..Example::default() };

    assert_eq!(example.send(&[Absent, Applied, Absent]).after(3), "1 matched, 1 missing");
    assert_eq!(example.run(0).since, Some(Duration::ZERO));
}

#[test]
fn unsent_events_between_the_sent_ones_of_a_baseline_are_verified_or_counted() {
    let gaps = [5, 3].map(|id| Range { after: Some(position(id - 1)), through: position(id) }).into();
    let baseline = Baseline { newest: Some(position(6)), gaps, unlisted: 1, taken_at: Duration::ZERO };
    let mut example = Example { baseline: Some(baseline), ..Example::default() };

    example.send(&[Absent; 6]).event(3).record = Applied;

    assert_eq!(example.after(5), "1 matched, 1 missing, 1 dropped");
}

#[test]
fn unmatched_events_stay_unchecked_after_a_restart_or_without_their_outbox() {
    let changes: [fn(&mut Verification); 2] =
        [Verification::restart, |state| state.retain_outboxes(|_| false)];
    for change in changes {
        let mut example = Example::started(Some(Declared::Nothing));
        assert_eq!(example.send(&[Absent, Absent]).after(5), "2 unmatched");

        change(&mut example.state);

        assert_eq!(example.after(1), "2 dropped");
    }
}

#[test]
fn losses_before_the_first_match_were_never_verified_and_are_reported_once_their_type_is_declared() {
    let mut example = Example::started(Some(Declared::Nothing));
    example.send(&[Absent, Absent]).run(5);
    assert_eq!(example.send(&[Applied]).after(1), "1 matched, 2 unmatched");
    assert!(!example.state.was_verified(MINUTE * 3 / 2) && example.state.was_verified(MINUTE * 13 / 2));

    example.state.declare_types(&["OrderPaid".into()], example.now);

    assert_eq!(example.after(3), "1 matched, 2 missing");
    assert!(!example.state.losses()[0].was_verified);
}

#[test]
fn declaring_a_type_does_not_report_the_records_that_were_cleaned_up() {
    let mut example = Example::started(Some(Declared::Nothing));
    example.send(&[Applied]).run(120);
    example.event(1).record = Absent;
    assert_eq!(example.after(5), "1 unmatched");

    example.state.declare_types(&["OrderPaid".into()], example.now);

    assert_eq!(example.after(5), "1 unmatched");
}

#[test]
fn each_event_is_in_one_class_until_its_loss_is_accepted() {
    let mut example = Example::started(None);
    example.send(&[Absent, Applied, Absent, NotNeeded, Failed]);

    assert_eq!(example.after(2), "1 matched, 1 failed, 2 waiting");
    assert_eq!(example.after(1), "1 matched, 1 failed, 2 missing");
    example.state.accept_losses();
    assert_eq!(example.after(1), "1 matched, 1 failed, 2 accepted");
}

#[test]
fn applied_events_are_read_once_apart_from_a_sentinel() {
    let mut example = Example::started(None);

    assert_eq!(example.send(&[Applied; 100]).after(10), "100 matched");
    assert_eq!(example.rows_read.into_inner(), 100 + 9);
}

#[test]
fn failed_events_follow_their_retries() {
    let mut example = Example::started(None);
    assert_eq!(example.send(&[Failed, Failed]).after(5), "2 failed");

    example.event(1).record = Applied;
    example.event(2).record = Absent;

    // Rounds count and read such a span in turn.
    assert_eq!(example.after(2), "1 matched, 1 waiting");
}

#[test]
fn a_count_finds_an_event_that_commits_late() {
    let mut example = Example::started(None);
    let late = example.send(&[Absent, Applied]).sent.remove(&1).unwrap();
    example.run(1);

    example.sent.insert(1, late);

    assert_eq!(example.after(3), "1 matched, 1 missing");
}

#[test]
fn a_restart_keeps_losses_and_counts_what_it_drops() {
    let mut example = Example::started(None);
    example.send(&[Absent, Applied]).run(3);
    example.send(&[Absent, Absent]).run(1);

    example.send(&[Absent]).state.restart();

    assert_eq!(example.after(5), "1 missing, 3 dropped");
    assert_eq!(example.state.accept_unchecked(), 3);
    example.event(1).record = NotNeeded;
    assert_eq!(example.after(1), "1 dropped, 3 accepted");
}

#[test]
fn waiting_events_can_be_dropped_without_the_later_ones() {
    let mut example = Example::started(None);
    example.send(&[Absent, Absent]).run(1);

    example.state.drop_waiting();

    assert_eq!(example.send(&[Applied]).after(5), "1 matched, 2 dropped");
    assert!(example.run(0).since > Some(MINUTE));
}

#[test]
fn a_deleted_loss_is_dropped_until_it_leaves_the_period() {
    let mut example = Example::started(None);
    example.send(&[Absent, Absent, Applied]).run(3);

    example.sent.remove(&1);
    assert_eq!(example.after(1), "1 matched, 1 missing, 1 dropped");
    example.sent.remove(&2);
    assert_eq!(example.after(1), "1 matched, 2 dropped");
    assert_eq!(example.after(14 * 60), "");
    assert!(example.run(0).since > Some(2 * MINUTE));
}

#[test]
fn a_replayed_loss_is_not_dropped() {
    let mut example = Example::started(None);
    example.send(&[Absent, Applied]).run(3);

    example.sent.remove(&1);
    example.replayed = Some(1);

    assert_eq!(example.after(1), "1 matched");
}

#[test]
fn a_loss_after_a_restore_is_known_to_have_been_verified() {
    let mut example = Example::started(None);
    example.send(&[Applied]).run(1);
    example.send(&[Absent]).run(3);

    example.event(1).record = Absent;

    assert_eq!(example.after(4), "2 missing");
    assert_eq!(example.state.losses().iter().map(|it| it.was_verified).collect::<Vec<_>>(), [true, false]);
    assert!(example.state.was_verified(MINUTE * 3 / 2) && !example.state.was_verified(MINUTE * 5 / 2));
}

#[test]
fn a_declared_type_is_expected_from_its_first_event_unless_only_ids_match() {
    for (declared, at_first, later, in_the_end) in [
        (Declared::Nothing, "1 unmatched", Applied, "1 matched, 1 unmatched"),
        (Declared::Type, "1 unmatched", Applied, "1 matched, 1 missing"),
        (Declared::Type, "1 unmatched", AppliedUnderOtherKey, "1 matched, 1 unmatched"),
        (Declared::TypeAndKey, "1 missing", Applied, "1 matched, 1 missing"),
    ] {
        let mut example = Example::started(Some(declared));

        assert_eq!(example.send(&[Absent]).after(5), at_first, "{declared:?}");
        assert_eq!(example.send(&[later]).after(5), in_the_end, "{declared:?}");
    }
}

#[test]
fn a_declared_type_without_a_handler_is_missing_if_other_types_match_by_key() {
    let mut example = Example::started(Some(Declared::Type));
    example.send(&[Applied, Absent]).event(2).event_type = "OrderRefunded".into();

    assert_eq!(example.after(3), "1 matched, 1 missing");
}

#[test]
fn a_later_key_takes_effect() {
    let mut example = Example::started(Some(Declared::Nothing));
    example.send(&[AppliedUnderOtherKey]).run(1);

    example.state.restart();
    example.run(1);

    assert_eq!(example.send(&[Applied, Absent]).after(3), "1 matched, 1 missing");
}

#[test]
fn only_a_later_applied_event_with_the_same_key_supersedes() {
    let mut example = Example::started(None);
    example.send(&[Applied, Absent, Absent, Absent, Absent, Failed, Applied]);
    for (id, key) in (1..).zip(["a", "a", "b", "b", "c", "c", "b"]) {
        example.event(id).compaction_key = Some(key.into());
    }

    assert_eq!(example.after(8), "4 matched, 1 failed, 2 missing");
}
