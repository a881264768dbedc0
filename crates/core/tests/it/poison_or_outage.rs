//! One table of scenarios for the rules that decide whether a message or an outage has caused a failure.
//!
//! A poison message, a broken route and an outage all fail with the same error, so a rule has only the results of
//! other messages to go by. Every rule must reach a scenario's expected result, unless an exception gives the reason.
//!
//! `traffic` has the messages and judges a run. `relay` and `consumer` drive the engines through their inputs.

mod consumer;
mod relay;
mod traffic;

use self::Blamed::{AllFailing, Healthy, Nothing, SomeFailing};
use self::Delivery::{Late, Prompt};
use self::Rule::{Attribution, Evidence, Push, RouteCircuit, Stall, Unreadable};
use self::traffic::Traffic;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// `relay/failures/route_circuit.rs`: a broker cannot route the event.
    RouteCircuit,
    /// `relay/http/judge.rs`: an HTTP provider answers with an error.
    Evidence,
    /// `relay/http/judge.rs` for each event type: the handler of a push answers with an error.
    Push,
    /// `relay/broker/stall.rs`: a broker refuses a row of a source table. A blamed row only loses its place in the order.
    Stall,
    /// `relay/failures/unreadable.rs`: the store cannot decode the row.
    Unreadable,
    /// `consumer/attribution.rs`: the handler's statement violates a constraint.
    Attribution,
}

/// The messages that a rule has given up by the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Blamed {
    Nothing,
    SomeFailing,
    AllFailing,
    /// At least one message that fails only during an outage.
    Healthy,
}

/// Whether each healthy message that was not blamed arrived within 10 s, or within 40 s of the last outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Delivery {
    Prompt,
    Late,
}

/// A run begins with one healthy message, and the failing ones follow at once. Times are in seconds.
struct Scenario {
    name: &'static str,
    /// The number of messages that always fail.
    failing: usize,
    /// Whether the failing messages have an event type and route of their own.
    has_broken_route: bool,
    healthy_every: u64,
    /// The start and end of each period in which all messages fail.
    outages: &'static [(u64, u64)],
    restart_at: Option<u64>,
    processes: usize,
    length: u64,
    expected: (Blamed, Delivery),
    exceptions: &'static [(Rule, Blamed, Delivery)],
}

const ONE_POISON: Scenario = Scenario {
    name: "one poison message",
    failing: 1,
    has_broken_route: false,
    healthy_every: 1,
    outages: &[],
    restart_at: None,
    processes: 1,
    length: 150,
    expected: (AllFailing, Prompt),
    exceptions: &[],
};

/// Decoding depends on no other system, so the first four unreadable rows are dead-lettered without evidence.
const UNREADABLE_IN_OUTAGE: (Rule, Blamed, Delivery) = (Unreadable, Healthy, Prompt);

const OUTAGE: Scenario = Scenario {
    name: "an outage",
    failing: 0,
    outages: &[(5, 95)],
    expected: (Nothing, Prompt),
    exceptions: &[UNREADABLE_IN_OUTAGE],
    ..ONE_POISON
};

const SCENARIOS: &[Scenario] = &[
    ONE_POISON,
    Scenario { name: "two poison messages", failing: 2, ..ONE_POISON },
    Scenario {
        name: "thousands of poison messages",
        failing: 2_000,
        exceptions: &[
            // The run opens the circuit, and the healthy events among it wait for their turn to probe.
            (RouteCircuit, AllFailing, Late),
            // This cannot be told from a full queue without sending every row to the queue's neighbours.
            (Stall, Nothing, Late),
        ],
        ..ONE_POISON
    },
    Scenario {
        name: "a route that refuses for ever",
        failing: 1_000,
        has_broken_route: true,
        expected: (Nothing, Prompt),
        exceptions: &[
            // All event types of a provider share one URL, so their events are compared with each other.
            (Evidence, AllFailing, Prompt),
            // After a minute the rows wait in the retry table, so that the leader need not read them again and again.
            (Stall, AllFailing, Prompt),
            // An unreadable row has no known route.
            (Unreadable, AllFailing, Prompt),
        ],
        ..ONE_POISON
    },
    OUTAGE,
    Scenario {
        name: "flapping",
        outages: &[(5, 15), (18, 28), (31, 41), (44, 54), (57, 67), (70, 80)],
        ..OUTAGE
    },
    Scenario { name: "a poison message in slow traffic", healthy_every: 120, length: 700, ..ONE_POISON },
    Scenario { name: "an outage in slow traffic", healthy_every: 40, ..OUTAGE },
    Scenario { name: "a poison message and a restart", restart_at: Some(2), ..ONE_POISON },
    Scenario { name: "an outage and a restart", restart_at: Some(50), ..OUTAGE },
    Scenario { name: "a poison message and two processes", processes: 2, ..ONE_POISON },
    Scenario { name: "an outage and two processes", processes: 2, ..OUTAGE },
];

trait Process {
    fn start(rule: Rule, traffic: &Traffic) -> Self;

    /// Does all the work that is due.
    fn work(&mut self, traffic: &mut Traffic);
}

fn run<P: Process>(rule: Rule, scenario: &'static Scenario) -> (Blamed, Delivery) {
    let mut traffic = Traffic::new(scenario);
    // Only the leader of a source table works. A takeover is the same as a restart.
    let count = if rule == Stall { 1 } else { scenario.processes };
    let mut processes: Vec<P> = (0..count).map(|_| P::start(rule, &traffic)).collect();
    while traffic.tick() {
        if scenario.restart_at.is_some_and(|second| traffic.is_at(second)) {
            processes[0] = P::start(rule, &traffic);
            traffic.expire_leases();
        }
        processes.rotate_left(1);
        for process in &mut processes {
            process.work(&mut traffic);
        }
    }
    traffic.result()
}

fn check<P: Process>(rule: Rule) {
    let mut wrong = Vec::new();
    for scenario in SCENARIOS {
        let exception = scenario.exceptions.iter().find(|(excepted, ..)| *excepted == rule);
        let expected = exception.map_or(scenario.expected, |(_, blamed, delivery)| (*blamed, *delivery));
        let result = run::<P>(rule, scenario);
        if result != expected {
            wrong.push(format!("{}: {result:?} instead of {expected:?}", scenario.name));
        }
    }
    assert!(wrong.is_empty(), "{rule:?}: {wrong:#?}");
}

#[test]
fn unroutable_events_are_judged_as_the_table_says() {
    check::<relay::RelayProcess>(RouteCircuit);
}

#[test]
fn failed_http_calls_are_judged_as_the_table_says() {
    check::<relay::RelayProcess>(Evidence);
}

#[test]
fn failed_pushes_are_judged_as_the_table_says() {
    check::<relay::RelayProcess>(Push);
}

#[test]
fn refused_source_rows_are_judged_as_the_table_says() {
    check::<relay::RelayProcess>(Stall);
}

#[test]
fn unreadable_rows_are_judged_as_the_table_says() {
    check::<relay::RelayProcess>(Unreadable);
}

#[test]
fn failed_deliveries_are_judged_as_the_table_says() {
    check::<consumer::ConsumerProcess>(Attribution);
}
