//! A rolling deployment: the shipped engines with different routes on one outbox.
//!
//! One relay at a time gets all rows, and keeps that place until it stands by or is killed. That is what an owner in exclusive mode
//! does, what the holder of a partition does to its aggregates, and the worst case of competing claims.

use std::num::NonZeroU64;
use std::time::Duration;

use consign_core::outcome::{ChannelId, DeliveryTag, Outcome, Proof};
use consign_core::ports::{Claimed, Readiness};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::time::Monotonic;

use crate::book::Book;
use crate::draw::Seeded;
use crate::store::{Nature, Row, SimStore, Status};
use crate::world::DESTINATIONS;

/// Percent of the seeds that run a deployment.
const SHARE: u64 = 2;
const STEP: Duration = Duration::from_millis(250);
/// Events are written, and a relay may be killed, during so many steps.
const BUSY_STEPS: usize = 60;
/// Every event must be sent after so many steps.
const STEPS: usize = 180;

struct Process {
    engine: Relay<Seeded>,
    /// Whether it has a route for each event type. Types are named after the destinations.
    routes: [bool; DESTINATIONS.len()],
    /// False when it cannot reach the broker.
    connected: bool,
}

/// L10: every event is sent for which a live relay that reaches the broker has a route.
pub fn run(seed: u64, book: &mut Book) {
    const OF_HANDOVERS: u64 = 0x6861_6e64_6f76;
    let mut draw = Seeded::new(seed ^ OF_HANDOVERS);
    if !draw.chance(SHARE) {
        return;
    }
    let settings = RelaySettings { poll_max: STEP * 2, ..RelaySettings::default() };
    let (mut store, mut own) = (SimStore::new(&settings, None), Book::new(book.now, false));
    let mut processes: Vec<Process> =
        (0..2 + draw.index(2)).map(|_| Process::start(&settings, &mut draw, own.now)).collect();
    let kill_at = draw.index(2 * BUSY_STEPS);
    for step in 0..STEPS {
        own.now = own.now.plus(STEP);
        if step < BUSY_STEPS && draw.chance(25) {
            let number = store.rows().len();
            let nature = if draw.chance(5) { Nature::Stray } else { Nature::Plain };
            store.insert(Row::new(number, nature, draw.index(DESTINATIONS.len()), 0));
            store.commit(&mut own, number);
        }
        let victim = (step == kill_at && step < BUSY_STEPS).then(|| draw.index(processes.len()));
        // Rows of a killed relay would wait for their lease, which is the subject of the main world.
        if let Some(victim) = victim.filter(|victim| processes[*victim].engine.held() == 0) {
            processes.remove(victim);
        }
        // The first one gets the rows. The sort is stable, so it stays first until it has to give way.
        processes.sort_by_key(|process| !process.connected || process.engine.standing_by_for().is_some());
        for (place, process) in processes.iter_mut().enumerate() {
            process.work(place == 0, &mut store, &mut own);
        }
    }
    let has_route = |row: &Row| {
        let mut connected = processes.iter().filter(|process| process.connected);
        row.nature == Nature::Plain && connected.any(|process| process.routes[row.destination])
    };
    if let Some(broken) = own.violation {
        book.violate(broken.invariant, None, format!("in a deployment: {}", broken.what));
    } else if let Some(row) = store.rows().iter().find(|row| row.status != Status::Sent && has_route(row)) {
        let routes: Vec<_> = processes.iter().map(|process| process.routes).collect();
        let event_type = DESTINATIONS[row.destination];
        book.violate("L10", None, format!("an event of type {event_type} waits; the routes are {routes:?}"));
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
            key: Template::parse("{event_type}").expect("it is a template"),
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

    /// Runs what is due. The store and the broker answer at once.
    fn work(&mut self, gets_rows: bool, store: &mut SimStore, book: &mut Book) {
        let now = book.now;
        self.engine.handle(now, Input::Timer);
        while let Some(command) = self.engine.next_command() {
            let answer = match command {
                Command::Claim(request) if gets_rows => Input::Claimed(store.claim(book, &request)),
                Command::Claim(_) => Input::Claimed(Claimed::default()),
                Command::Publish(id, _, publish) => {
                    let row = store.row_mut(crate::store::number(&publish.event.id));
                    row.copies_of_this_life += 1;
                    let channel = ChannelId { incarnation: 1, number: 1 };
                    let proof = Proof::PublisherConfirm { channel, tag: DeliveryTag(NonZeroU64::MIN) };
                    Input::Outcome(id, Outcome::Confirmed(proof))
                }
                Command::Settle(batch) => {
                    let answers = store.settle(book, &batch);
                    Input::Settled(batch, answers)
                }
                Command::Sweep(request) => Input::Swept(store.sweep(book, request)),
                Command::ShareTrouble(notes) => Input::Trouble(store.share_trouble(now, now, &notes)),
                Command::Report(_) | Command::Stopped => continue,
            };
            self.engine.handle(now, answer);
        }
    }
}
