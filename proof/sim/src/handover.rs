//! Simulates a rolling deployment, in which relays with different routes share one outbox.
//!
//! One relay gets all rows until it goes on standby or is killed. This models the leader in exclusive mode,
//! the holder of a partition, and the worst case of competing claims.

use std::num::NonZeroU64;
use std::time::Duration;

use consign_core::outcome::{ChannelId, DeliveryTag, Outcome, Proof};
use consign_core::ports::{Claimed, Readiness};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::log::RunLog;
use crate::store::{Row, RowKind, SimStore, Status};
use crate::world::DESTINATIONS;

/// Percentage of seeds that run this scenario.
const SHARE: u64 = 2;
const STEP: Duration = Duration::from_millis(250);
/// Number of steps during which events are inserted and a relay may be killed.
const BUSY_STEPS: usize = 60;
/// Number of steps after which every event must be sent.
const STEPS: usize = 180;

struct Process {
    engine: Relay<Seeded>,
    /// For each event type, whether the relay has a route. Event types are named after the destinations.
    routes: [bool; DESTINATIONS.len()],
    /// Whether the relay can reach the broker.
    connected: bool,
}

/// Checks L10: an event is sent if a running relay that can reach the broker has a route for it.
pub fn run(seed: u64, log: &mut RunLog) {
    const OF_HANDOVERS: u64 = 0x6861_6e64_6f76;
    let mut draw = Seeded::new(seed ^ OF_HANDOVERS);
    if !draw.chance(SHARE) {
        return;
    }

    let settings = RelaySettings { poll_max: STEP * 2, ..RelaySettings::default() };
    let mut store = SimStore::new(&settings, None);
    let mut own = RunLog::new(log.now, false);
    let mut processes: Vec<Process> =
        (0..2 + draw.index(2)).map(|_| Process::start(&settings, &mut draw, own.now)).collect();
    let kill_at = draw.index(2 * BUSY_STEPS);

    for step in 0..STEPS {
        own.now = own.now.plus(STEP);
        if step < BUSY_STEPS && draw.chance(25) {
            let number = store.rows().len();
            let kind = if draw.chance(5) { RowKind::NoRoute } else { RowKind::Plain };
            store.insert(Row::new(number, kind, draw.index(DESTINATIONS.len()), 0));
            store.commit(&mut own, number);
        }

        let victim = (step == kill_at && step < BUSY_STEPS).then(|| draw.index(processes.len()));
        // Kill only a relay that holds no rows. Lease expiry is covered by the main simulation.
        if let Some(victim) = victim.filter(|victim| processes[*victim].engine.held() == 0) {
            processes.remove(victim);
        }

        // The first relay gets the rows. The sort is stable, so that relay stays first until its standby.
        processes.sort_by_key(|process| !process.connected || process.engine.standing_by_for().is_some());
        for (place, process) in processes.iter_mut().enumerate() {
            process.work(place == 0, &mut store, &mut own);
        }
    }

    let has_route = |row: &Row| {
        let mut connected = processes.iter().filter(|process| process.connected);
        row.kind == RowKind::Plain && connected.any(|process| process.routes[row.destination])
    };
    if let Some(broken) = own.violation {
        log.violate(broken.invariant, None, format!("during a rolling deployment: {}", broken.what));
    } else if let Some(row) = store.rows().iter().find(|row| row.status != Status::Sent && has_route(row)) {
        let routes: Vec<_> = processes.iter().map(|process| process.routes).collect();
        let event_type = DESTINATIONS[row.destination];
        log.violate(
            "L10",
            None,
            format!("an event of type {event_type} was not sent; routes per relay: {routes:?}"),
        );
    }
}

impl Process {
    fn start(settings: &RelaySettings, draw: &mut Seeded, now: Monotonic) -> Self {
        let routes = draw.pick(&[[true, false], [false, true], [true, true]]);
        let broker = DestinationName::new("broker");
        let types = DESTINATIONS.into_iter().zip(routes).filter(|(_, routed)| *routed);
        let rules = types.map(|(event_type, _)| Rule {
            event_type: event_type.into(),
            destination: broker.clone(),
            key: Template::parse("{event_type}").expect("the template is valid"),
            retry: None,
        });
        let table = RouteTable::new(rules.collect(), vec![broker.clone()]);
        let mut engine = Relay::new(settings.clone(), table, Seeded::new(draw.number()), now);
        let connected = draw.chance(85);
        if connected {
            engine.handle(now, Input::Readiness(broker, Readiness::Accepting));
        }
        Self { engine, routes, connected }
    }

    /// Runs the engine's due commands. The store and the broker answer immediately.
    fn work(&mut self, gets_rows: bool, store: &mut SimStore, log: &mut RunLog) {
        let now = log.now;
        self.engine.handle(now, Input::Timer);
        while let Some(command) = self.engine.next_command() {
            let answer = match command {
                Command::Claim(request) if gets_rows => Input::Claimed(store.claim(log, &request)),
                Command::Claim(_) => Input::Claimed(Claimed::default()),
                Command::Publish(id, _, publish) => {
                    let row = store.row_mut(crate::store::number(&publish.event.id));
                    row.copies_since_reset += 1;
                    let channel = ChannelId { incarnation: 1, number: 1 };
                    let proof = Proof::PublisherConfirm { channel, tag: DeliveryTag(NonZeroU64::MIN) };
                    Input::Outcome(id, Outcome::Confirmed(proof))
                }
                Command::Settle(batch) => {
                    let answers = store.settle(log, &batch);
                    Input::Settled(batch, answers)
                }
                Command::Renew(_) => unreachable!("only an HTTP call renews its lease"),
                Command::Sweep(request) => Input::Swept(store.sweep(log, request)),
                Command::ShareTrouble(notes) => Input::Trouble(store.share_trouble(now, now, &notes)),
                Command::Report(_) | Command::Stopped => continue,
            };
            self.engine.handle(now, answer);
        }
    }
}
