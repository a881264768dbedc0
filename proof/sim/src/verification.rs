//! Runs the production [`Verification`] beside a broker that loses messages, with shards, late commits, rows that are
//! sent late or before the first round, backlogs, a stopped consumer, failed reads, config changes and a restored consumer
//! database.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consign_core::verification::{
    Baseline, Declared, Observation, Page, PartitionOffsets, Position, Progress, Range, RangeCount, Record,
    Round, SentEvents, Settings, Verification,
};
use futures_util::FutureExt;

use crate::draw::Seeded;
use crate::log::RunLog;

/// Percentage of seeds that run this scenario.
const SHARE: u64 = 3;
const INTERVAL: Duration = Duration::from_mins(1);
const FAULTY_ROUNDS: u32 = 25;
/// Enough rounds for the last late commit to be counted, and then to be judged.
const QUIET_ROUNDS: u32 = 35;
/// With traffic and no other fault, a loss is reported by this many rounds after it.
const ROUNDS_TO_REPORT: usize = 4;
const SHARDS: [&str; 2] = ["first", "second"];
const PAGE_ROWS: usize = 5;

type Violation = (&'static str, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broker {
    Log,
    Queue,
    /// A queue whose consumer fetches everything at once, so that it is empty during a backlog.
    UnlimitedPrefetch,
}

struct Row {
    shard: usize,
    created_at: Duration,
    /// The rounds before which the row is committed and sent.
    commit_round: u32,
    send_round: u32,
}

struct System {
    draw: Seeded,
    broker: Broker,
    settings: Settings,
    /// Whether lost messages are the only fault.
    is_calm: bool,
    loss_percent: u64,
    round: u32,
    /// An event's id is its index.
    rows: Vec<Row>,
    /// `None` is a message that another reader will take.
    queue: VecDeque<Option<usize>>,
    published: u64,
    is_stopped: bool,
    /// The round in which each event was applied.
    markers: BTreeMap<usize, u32>,
    lost: BTreeSet<usize>,
    restores: u32,
    /// The events whose markers a restore has removed.
    erased: BTreeSet<usize>,
    /// The chance of a config change in each faulty round.
    change_percent: u64,
    changes: u32,
    /// Whether all losses were repaired or accepted.
    is_resolved: bool,
    verification: Verification,
}

/// Checks I44, I45 and L14.
pub fn run(seed: u64, log: &mut RunLog) {
    const OF_VERIFICATION: u64 = 0x7665_7269_6679;
    let mut draw = Seeded::new(seed ^ OF_VERIFICATION);
    if draw.chance(SHARE)
        && let Err((invariant, what)) = System::new(draw).run()
    {
        log.violate(invariant, None, what);
    }
}

impl System {
    fn new(mut draw: Seeded) -> Self {
        let is_calm = draw.chance(25);
        let spans_max = if is_calm { 256 } else { draw.pick(&[8, 256]) };

        Self {
            broker: draw.pick(&[Broker::Log, Broker::Queue, Broker::UnlimitedPrefetch]),
            settings: Settings {
                interval: INTERVAL,
                grace: 15 * INTERVAL,
                processing_time: Duration::ZERO,
                is_foreign: false,
                spans_max,
            },
            is_calm,
            loss_percent: draw.pick(&[0, 3, 40]),
            round: 0,
            rows: Vec::new(),
            queue: VecDeque::new(),
            published: 0,
            is_stopped: false,
            markers: BTreeMap::new(),
            lost: BTreeSet::new(),
            restores: 0,
            erased: BTreeSet::new(),
            change_percent: if is_calm { 0 } else { draw.pick(&[0, 0, 10]) },
            changes: 0,
            is_resolved: false,
            verification: Verification::default(),
            draw,
        }
    }

    fn run(&mut self) -> Result<(), Violation> {
        let mut lost_by_round = Vec::new();
        while self.round < FAULTY_ROUNDS + QUIET_ROUNDS {
            self.step(self.round < FAULTY_ROUNDS)?;
            lost_by_round.push(self.lost.len());
            let due = lost_by_round.iter().nth_back(ROUNDS_TO_REPORT - 1).copied().unwrap_or(0);
            if self.is_calm && self.reported() < due {
                return Err(("L14", format!("a loss was not reported within {ROUNDS_TO_REPORT} rounds")));
            }
        }

        let listed = self.listed();
        if self.changes > 0 {
            return self.check_after_changes();
        }
        if self.verification.summary().matched != self.markers.len() as u64 {
            return Err(("I45", "the matched events are not the applied ones".into()));
        }
        if listed != self.lost || self.reported() != listed.len() {
            return Err(("L14", format!("events {:?} were lost, and {listed:?} were reported", self.lost)));
        }
        if self.verification.size() > SHARDS.len() * self.settings.spans_max {
            return Err(("L14", "the state has more spans than its bound".into()));
        }

        if self.draw.chance(50) {
            self.verification.accept_losses();
        } else {
            self.markers.extend(listed.iter().map(|&event| (event, self.round)));
        }
        self.is_resolved = true;
        self.step(false)?;
        if self.reported() > 0 || self.verification.summary().verified_until != Some(self.now()) {
            return Err((
                "L14",
                "the verified time did not advance after the losses were repaired or accepted".into(),
            ));
        }
        Ok(())
    }

    /// Returns the lost events that a round sees as soon as they are sent. Late events and restores are found later.
    fn plainly_lost(&self) -> impl Iterator<Item = &Row> {
        let rows = self.lost.difference(&self.erased).map(|&event| &self.rows[event]);
        rows.filter(|row| INTERVAL * row.send_round < row.created_at + INTERVAL)
    }

    fn check_period(&self) -> Result<(), Violation> {
        let summary = self.verification.summary();
        let is_verified = |row: &Row| {
            summary.since.is_some_and(|since| since <= row.created_at)
                && Some(INTERVAL * row.send_round) <= summary.verified_until
        };
        if !self.is_resolved && self.plainly_lost().any(is_verified) {
            return Err(("I45", format!("after round {}, the verified period has a lost event", self.round)));
        }
        Ok(())
    }

    /// A config change may end the search for a loss, but must not hide that.
    fn check_after_changes(&self) -> Result<(), Violation> {
        let summary = self.verification.summary();
        if summary.missing + summary.overdue + summary.dropped < self.plainly_lost().count() as u64 {
            return Err(("I45", "a lost event is neither reported nor unchecked".into()));
        }
        let listed = self.listed();
        let mut unlisted = self.lost.difference(&listed);
        match unlisted.find(|&&event| Some(self.rows[event].created_at) >= summary.since) {
            Some(event) => {
                Err(("L14", format!("event {event} was lost after the last change, and not reported")))
            }
            None => Ok(()),
        }
    }

    fn now(&self) -> Duration {
        INTERVAL * self.round
    }

    /// Simulates one interval, and then a round.
    fn step(&mut self, is_faulty: bool) -> Result<(), Violation> {
        let is_rough = is_faulty && !self.is_calm;
        let created_at = self.now() + INTERVAL / 2;
        self.round += 1;
        for _ in 0..if is_faulty { self.draw.below(12) } else { 0 } {
            let mut delay =
                |rounds| if is_rough && self.draw.chance(5) { self.draw.below_u32(rounds) } else { 0 };
            let commit_round = self.round + delay(10);
            let send_round = commit_round + delay(10);
            self.rows.push(Row { shard: self.draw.index(2), created_at, commit_round, send_round });
        }
        for event in (0..self.rows.len()).filter(|&event| self.rows[event].send_round == self.round) {
            let is_lost = self.draw.chance(self.loss_percent);
            self.lost.extend(is_lost.then_some(event));
            self.queue.push_back((!is_lost).then_some(event));
            self.published += 1;
        }
        // One healthy event in each interval is the traffic that shows the consumer's progress.
        self.queue.push_back(Some(self.rows.len()));
        self.rows.push(Row { shard: 0, created_at, commit_round: self.round, send_round: self.round });
        self.published += 1;

        self.is_stopped = is_rough && self.is_stopped != self.draw.chance(20);
        if is_rough && self.draw.chance(3) {
            let backup = self.round.saturating_sub(2 + self.draw.below_u32(8));
            self.erased
                .extend(self.markers.extract_if(.., |_, round| *round > backup).map(|(event, _)| event));
            self.lost.extend(&self.erased);
            self.restores += 1;
        }
        // A consumer must finish the backlog that a change drops within the grace period.
        let ends_in_time = self.now() + self.settings.grace > INTERVAL * (FAULTY_ROUNDS + 1);
        if is_rough && ends_in_time && self.draw.chance(self.change_percent) {
            self.verification.restart();
            self.changes += 1;
        }
        let mut capacity = if is_rough { 1 + self.draw.index(12) } else { usize::MAX };
        while !self.is_stopped
            && capacity > 0
            && let Some(message) = self.queue.pop_front()
        {
            self.markers.extend(message.map(|event| (event, self.round)));
            capacity -= usize::from(message.is_some());
        }
        self.verify(is_rough)
    }

    fn progress(&self) -> Progress {
        let waiting = self.queue.len() as u64;
        let queue =
            |is_empty| Progress::Queue { is_empty, may_have_consumers: !self.is_stopped, in_order: true };
        match self.broker {
            Broker::Log => {
                let offsets = PartitionOffsets {
                    next: self.published - waiting,
                    end: self.published,
                    is_committed: true,
                };
                Progress::Offsets { partitions: [("0".into(), offsets)].into(), in_order: true }
            }
            Broker::Queue => queue(waiting == 0),
            Broker::UnlimitedPrefetch => queue(waiting == 0 || !self.is_stopped),
        }
    }

    fn verify(&mut self, is_rough: bool) -> Result<(), Violation> {
        let progress = if is_rough && self.draw.chance(10) { Progress::Unknown } else { self.progress() };
        let mut limit = || if is_rough && self.draw.chance(8) { self.draw.below(4) } else { u64::MAX };
        let limits = [(limit(), limit()), (limit(), limit())];
        let mut round =
            Round::begin(std::mem::take(&mut self.verification), self.settings, self.now(), progress);
        let shards = [0, 1].map(|number| {
            let (reads_in_time, reads_until_failure) = limits[number];
            Shard { reads_in_time, reads_until_failure, ..self.shard(number) }
        });
        // The outboxes were empty when the relay started, an interval before the first round.
        for name in SHARDS {
            round.begin_outbox(name, Baseline::default());
        }
        // A failed read ends only the work on its own outbox.
        for shard in &shards {
            let _ = round.check(SHARDS[shard.number], shard).now_or_never();
        }
        for shard in &shards {
            let _ = round.check_for_restore(SHARDS[shard.number], shard).now_or_never();
        }
        self.verification = round.finish(self.now() + Duration::from_secs(1));
        if self.reported() > self.lost.len() || !self.listed().is_subset(&self.lost) {
            return Err(("I44", format!("round {} reported an event that was not lost", self.round)));
        }
        self.check_period()
    }

    const fn shard(&self, number: usize) -> Shard<'_> {
        Shard {
            system: self,
            number,
            reads: AtomicU64::new(0),
            reads_in_time: u64::MAX,
            reads_until_failure: u64::MAX,
        }
    }

    fn reported(&self) -> usize {
        let summary = self.verification.summary();
        usize::try_from(summary.missing + summary.overdue).expect("there are few events")
    }

    /// Returns the events that a repair would send again.
    fn listed(&self) -> BTreeSet<usize> {
        let mut listed = BTreeSet::new();
        for loss in self.verification.losses() {
            let shard = self.shard(usize::from(loss.outbox == SHARDS[1]));
            let ids = self.verification.lost_events(&loss, false, &shard, usize::MAX).now_or_never();
            listed.extend(
                ids.and_then(Result::ok).expect("this shard answers at once").iter().map(|id| event_of(id)),
            );
        }
        listed
    }
}

struct Shard<'s> {
    system: &'s System,
    number: usize,
    reads: AtomicU64,
    reads_in_time: u64,
    reads_until_failure: u64,
}

fn position(event: usize) -> Position {
    Position { value: String::new(), event_id: event.to_string() }
}

fn event_of(id: &str) -> usize {
    id.parse().expect("an id is a number")
}

impl Shard<'_> {
    fn is_sent(&self, event: usize) -> bool {
        let row = &self.system.rows[event];
        row.shard == self.number && row.send_round <= self.system.round
    }

    fn committed(&self, range: &Range) -> impl Iterator<Item = usize> {
        let first = range.after.as_ref().map_or(0, |after| event_of(&after.event_id) + 1);
        (first..=event_of(&range.through.event_id)).filter(|&event| {
            let row = &self.system.rows[event];
            row.shard == self.number && row.commit_round <= self.system.round
        })
    }
}

impl SentEvents for Shard<'_> {
    type Error = ();

    async fn newest(&self) -> Result<Option<Position>, ()> {
        Ok((0..self.system.rows.len()).rfind(|&event| self.is_sent(event)).map(position))
    }

    async fn count(&self, range: &Range) -> Result<RangeCount, ()> {
        let sent = self.committed(range).filter(|&event| self.is_sent(event)).count() as u64;
        Ok(RangeCount { sent, has_unsent: self.committed(range).any(|event| !self.is_sent(event)) })
    }

    async fn read(&self, range: &Range) -> Result<Page<Observation>, ()> {
        if self.reads.fetch_add(1, Ordering::Relaxed) >= self.reads_until_failure {
            return Err(());
        }
        let observe = |event: usize| Observation {
            event_type: String::new(),
            created_at: Some(self.system.rows[event].created_at),
            has_priority: false,
            declared: Declared::Nothing,
            compaction_key: None,
            record: if self.system.markers.contains_key(&event) { Record::Applied } else { Record::Absent },
        };
        let sent = self.committed(range).filter(|&event| self.is_sent(event)).take(PAGE_ROWS);
        let events: Vec<_> = sent.map(|event| (position(event), observe(event))).collect();
        Ok(Page { is_last: events.len() < PAGE_ROWS, events })
    }

    async fn contains(&self, _: &str) -> Result<bool, ()> {
        Ok(true)
    }

    fn has_time(&self) -> bool {
        self.reads.load(Ordering::Relaxed) < self.reads_in_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_lost_events_are_reported() {
        let mut lost = 0;
        let mut restores = 0;
        let mut changes = 0;
        for seed in 0..120 {
            let mut system = System::new(Seeded::new(seed));

            assert_eq!(system.run(), Ok(()), "seed {seed} on {:?}", system.broker);
            lost += system.lost.len();
            restores += system.restores;
            changes += system.changes;
        }
        assert!(changes > 20, "the config changed {changes} times");
        assert!(lost > 1000 && restores > 20, "{lost} events were lost, with {restores} restores");
    }
}
