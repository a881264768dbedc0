//! Relays, a table and one destination on a fake clock, for faults that last minutes.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::lanes::Lane;
use consign_core::lease::{Publish, PublishId};
use consign_core::outcome::{FailureKind, Outcome};
use consign_core::ports::{Claimed, Readiness, StoreError};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, Limits, RouteTable};
use consign_core::settle::{Settled, Settlement, Swept, Transition};
use consign_core::systemic::SystemicFailure;
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::harness::{answered, confirmed, event, millis, rule, seconds, select_rows, timed_out};

/// The handler of this type succeeds after four seconds.
pub const SLOW_TYPE: &str = "Invoice";

pub struct Row {
    pub event_type: &'static str,
    pub created: Monotonic,
    pub attempts: u32,
    pub last_error: String,
    pub business_key: Option<String>,
    /// The time from the insert to the start of the successful publish.
    pub waited: Option<Duration>,
}

/// Returns how long a publish at this time takes, and its outcome.
type Receiver = Box<dyn FnMut(Monotonic, &Publish) -> (Duration, Outcome)>;

/// Relays that send the rows of one table to one destination. A row's id is its index.
pub struct System {
    pub now: Monotonic,
    pub relays: Vec<Relay<Seeded>>,
    /// The policy of the relays that start from now on.
    pub retry: RetryPolicy,
    pub rows: Vec<Row>,
    /// The due time and id of each NEW row.
    pub pending: BTreeSet<(Monotonic, usize)>,
    pub failing_types: &'static [&'static str],
    pub failure: Outcome,
    /// Answers for all other types.
    pub receiver: Receiver,
    /// What another relay has shared. Without it, each relay decides alone.
    pub shared_failure: Option<SystemicFailure>,
    /// The calls of the only relay that have no answer yet, with the time at which they end.
    pub hanging: Vec<(Monotonic, PublishId, Outcome)>,
    /// The types whose handlers outlast the timeout, and then succeed after running for this long.
    pub long_handlers: Vec<(&'static str, Duration)>,
    /// Those of the only relay that are running, with their ends and rows.
    pub running: Vec<(Monotonic, PublishId, usize)>,
    /// The most such handlers that have run at once.
    pub running_max: usize,
    /// This many consecutive rows belong to one aggregate.
    pub aggregate_rows: usize,
    /// The ids of all calls, and of the successful ones.
    pub called: Vec<usize>,
    pub delivered: Vec<usize>,
    pub dead: usize,
    pub updates: usize,
}

pub fn app() -> DestinationName {
    DestinationName::new("app")
}

pub fn routes() -> RouteTable {
    RouteTable::new(Vec::new(), vec![app()])
        .with_push_rule(rule("*", "app", "{event_type}"))
        .with_limits(app(), Limits { window: 8, deadline: seconds(15) })
}

pub fn unavailable(retry_after: Option<Duration>) -> Outcome {
    answered(FailureKind::InDoubt, 503, retry_after)
}

impl System {
    pub fn new(failing_types: &'static [&'static str]) -> Self {
        let mut system = Self {
            now: Monotonic::new(seconds(1000)),
            relays: Vec::new(),
            retry: RetryPolicy {
                attempts_max: 5,
                min_age_before_dead: Duration::ZERO,
                ..RetryPolicy::default()
            },
            rows: Vec::new(),
            pending: BTreeSet::new(),
            failing_types,
            failure: unavailable(None),
            receiver: Box::new(|_, publish| {
                (seconds(if publish.event.event_type == SLOW_TYPE { 4 } else { 0 }), confirmed())
            }),
            shared_failure: None,
            hanging: Vec::new(),
            long_handlers: Vec::new(),
            running: Vec::new(),
            running_max: 0,
            aggregate_rows: 1,
            called: Vec::new(),
            delivered: Vec::new(),
            dead: 0,
            updates: 0,
        };
        system.start_relay(routes());
        system
    }

    pub fn start_relay(&mut self, routes: RouteTable) {
        let settings = RelaySettings { retry: self.retry, ..RelaySettings::default() };
        let mut relay = Relay::new(settings, routes, Seeded::new(7 + self.relays.len() as u64), self.now);
        relay.allow_waking();
        relay.handle(self.now, Input::Readiness(app(), Readiness::Accepting));
        self.relays.push(relay);
    }

    pub fn insert(&mut self, event_type: &'static str, count: usize) {
        for _ in 0..count {
            self.now = self.now.plus(Duration::from_micros(100));
            self.pending.insert((self.now, self.rows.len()));
            self.rows.push(Row {
                event_type,
                created: self.now,
                attempts: 0,
                last_error: String::new(),
                business_key: None,
                waited: None,
            });
        }
    }

    pub fn run(&mut self, span: Duration) {
        let until = self.now.plus(span);
        while self.now < until {
            self.now = self.now.plus(millis(100));
            let mut relay = self.relays.remove(0);
            relay.handle(self.now, Input::Timer);
            for (_, id, outcome) in self.hanging.extract_if(.., |(end, ..)| *end <= self.now) {
                if self.running.iter().any(|(_, running, _)| *running == id) {
                    relay.keep_slot(self.now, id);
                }
                relay.handle(self.now, Input::Outcome(id, outcome));
            }
            for (_, id, row) in self.running.extract_if(.., |(end, ..)| *end <= self.now) {
                self.delivered.push(row);
                relay.free_slot(self.now, id, &confirmed());
            }
            self.recall(&mut relay);
            while let Some(command) = relay.next_command() {
                let input = self.answer(command);
                self.now = self.now.plus(Duration::from_micros(1));
                relay.handle(self.now, input);
            }
            self.relays.push(relay);
        }
    }

    fn recall(&mut self, relay: &mut Relay<Seeded>) {
        let Some(recall) = relay.poll_recall(self.now) else { return };
        let is_recalled = |(due, id): &(Monotonic, usize)| {
            *due > self.now && recall.matches(self.rows[*id].event_type, &self.rows[*id].last_error)
        };
        let rows: Vec<_> =
            self.pending.extract_if(.., is_recalled).take(recall.rows_max() as usize).collect();
        self.updates += rows.len();
        self.pending.extend(rows.iter().map(|(_, id)| (self.now, *id)));
        relay.finish_recall(self.now, &recall, rows.len().try_into().unwrap());
    }

    fn answer(&mut self, command: Command) -> Input {
        match command {
            Command::Claim(request) => {
                let due = self.pending.range(..(self.now, usize::MAX)).map(|(_, id)| *id);
                let due = due
                    .take(if request.is_filtered() { usize::MAX } else { request.limit as usize })
                    .collect();
                let lane = |id: usize| Lane::new(None, self.rows[id].event_type, self.rows[id].attempts > 0);
                let (ids, claimed) = select_rows(&request, due, lane);
                let taken: BTreeSet<_> = ids.iter().collect();
                self.pending.extract_if(.., |(_, id)| taken.contains(id)).take(ids.len()).for_each(drop);
                let claim = |&id: &usize| {
                    let row = &self.rows[id];
                    let mut event = event(&id.to_string(), row.event_type, 0);
                    event.aggregate.id = Some((id / self.aggregate_rows).to_string());
                    event.business_key.clone_from(&row.business_key);
                    event.created_at_micros = row.created.since_origin().as_micros().try_into().ok();
                    request.claim(event, row.attempts + 1, self.now.since(row.created))
                };
                let claims: Vec<_> = ids.iter().map(claim).collect();
                self.updates += claims.len();
                Input::Claimed(Claimed { claims, ..claimed })
            }
            Command::Publish(id, _, publish) => self.publish(id, &publish),
            Command::Settle(batch) => {
                let answers = batch.settlements.iter().map(|settlement| self.settle(settlement)).collect();
                Input::Settled(batch, answers)
            }
            Command::Renew(renewal) => {
                let answers = renewal.rows().map(|_| true).collect();
                Input::Renewed(renewal, answers)
            }
            Command::Sweep(_) => Input::Swept(Swept { returned: 0, dead: 0 }),
            Command::ShareTrouble(_) => match self.shared_failure.clone() {
                Some(failure) => Input::Trouble(vec![failure]),
                None => Input::TroubleUnshared(StoreError::Schema("no such table".into())),
            },
            Command::Report(_) | Command::Stopped => Input::Timer,
        }
    }

    fn publish(&mut self, id: PublishId, publish: &Publish) -> Input {
        let long = self.long_handlers.iter().find(|(event_type, _)| *event_type == publish.event.event_type);
        if let Some(&(_, duration)) = long {
            return self.run_long_handler(id, publish, duration);
        }

        let (took, outcome) = if self.failing_types.contains(&publish.event.event_type.as_str()) {
            (Duration::ZERO, self.failure.clone())
        } else {
            (self.receiver)(self.now, publish)
        };

        let row = publish.event.id.as_str().parse().unwrap();
        self.called.push(row);
        if outcome == confirmed() {
            self.delivered.push(row);
            self.rows[row].waited = Some(self.now.since(self.rows[row].created));
        }

        let ends = if outcome == timed_out() { publish.deadline } else { self.now.plus(took) };
        if ends == self.now {
            return Input::Outcome(id, outcome);
        }
        self.hanging.push((ends, id, outcome));
        Input::Timer
    }

    fn run_long_handler(&mut self, id: PublishId, publish: &Publish, duration: Duration) -> Input {
        let row = publish.event.id.as_str().parse().unwrap();
        if self.delivered.contains(&row) {
            return Input::Outcome(id, confirmed());
        }

        self.called.push(row);
        self.running.push((self.now.plus(duration), id, row));
        self.running_max = self.running_max.max(self.running.len());
        self.hanging.push((publish.deadline, id, timed_out()));
        Input::Timer
    }

    fn settle(&mut self, settlement: &Settlement) -> Settled {
        let id: usize = settlement.id().as_str().parse().unwrap();
        self.updates += 1;
        self.dead += usize::from(matches!(settlement.to(), Transition::Dead { .. }));
        self.rows[id].attempts += u32::from(matches!(settlement.to(), Transition::Retry { .. }));
        if let Transition::Retry { delay, why } | Transition::Release { delay, why } = settlement.to() {
            self.pending.insert((self.now.plus(*delay), id));
            if !why.is_empty() {
                self.rows[id].last_error.clone_from(why);
            }
        }
        Settled::Applied
    }

    /// Ends the outage, and asserts that all rows arrive within the longest pause between two probes, and a margin.
    pub fn recover(&mut self) {
        self.failing_types = &[];
        self.run(seconds(35));
        assert_eq!((self.pending.len(), self.dead), (0, 0));
    }

    /// Inserts a mail and an order each second.
    pub fn run_mixed_traffic(&mut self, length: u64) {
        for _ in 0..length {
            self.insert("Mail", 1);
            self.insert("Created", 1);
            self.run(seconds(1));
        }
    }
}
