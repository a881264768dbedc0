//! Relays that reach different brokers. Each has the brokers `a` and `b`, and the HTTP destination `http`.

use std::collections::BTreeMap;

use consign_core::relay::cooperation::reach::yield_to_wider_reach;
use consign_core::relay::{Input, RelaySettings};
use consign_core::route::{DestinationName, Limits};
use consign_core::systemic::{SystemicFailure, SystemicFailureNote};
use consign_core::time::Monotonic;

use crate::harness::{Harness, down, routes, seconds};

const DESTINATIONS: [&str; 3] = ["a", "b", "http"];
const LEASE_SECONDS: u64 = 10;

struct Relays {
    all: Vec<Harness>,
    /// The expiry of each entry in the shared table.
    entries: BTreeMap<String, Monotonic>,
}

impl Relays {
    /// Starts one relay for each list of the destinations that it reaches.
    fn reaching(lists: [&str; 2]) -> Self {
        let start = |reached: &str| {
            let mut harness = Harness::disconnected(RelaySettings::default(), &DESTINATIONS);
            let limits = Limits { window: 1, deadline: seconds(5) };
            let routes = routes(&DESTINATIONS).with_limits(DestinationName::new("http"), limits);
            harness.feed(Input::Reconfigure(Box::default(), routes));
            yield_to_wider_reach(&mut harness.relay, seconds(LEASE_SECONDS));
            reached.split(' ').for_each(|name| harness.accepting(name));
            harness
        };
        Self { all: lists.map(start).into(), entries: BTreeMap::new() }
    }

    /// Lets the relays exchange their entries, and returns which of them stand by afterwards.
    fn run_for(&mut self, duration_seconds: u64) -> Vec<bool> {
        for _ in 0..duration_seconds {
            for harness in &mut self.all {
                harness.pass(seconds(1));
                let Some(notes) = harness.shares.pop_front() else { continue };
                for note in notes {
                    let SystemicFailureNote::Failed { scope, pause: Some(life), .. } = note else {
                        panic!("{note:?}")
                    };
                    self.entries.insert(scope, harness.now.plus(life));
                }
                let entries = self.entries.iter().map(|(scope, expiry)| SystemicFailure {
                    scope: scope.clone(),
                    paused: Some(expiry.since(harness.now)),
                    ..SystemicFailure::default()
                });
                harness.feed(Input::Trouble(entries.collect()));
            }
        }
        self.all.iter().map(|harness| harness.relay.standing_by_for().is_some()).collect()
    }
}

#[test]
fn a_relay_yields_only_to_one_that_reaches_all_of_its_brokers_and_more() {
    for (first, second, yields) in [
        ("http", "a http", true),
        ("a http", "a b http", true),
        ("a http", "a b", true),
        ("a http", "b http", false),
        ("a http", "a http", false),
        ("a b", "a b http", false),
    ] {
        let mut relays = Relays::reaching([first, second]);

        relays.run_for(2 * LEASE_SECONDS);

        for _ in 0..100 {
            assert_eq!(relays.run_for(1), [yields, false], "{first} and {second}");
        }
    }
}

#[test]
fn the_difference_must_last_for_a_whole_lease() {
    for both_reached in ["a", "a b"] {
        let mut relays = Relays::reaching([both_reached; 2]);
        relays.run_for(60);

        relays.all[0].unavailable("b");
        relays.all[1].accepting("b");

        assert_eq!(relays.run_for(LEASE_SECONDS - 1), [false, false]);
        assert_eq!(relays.run_for(5), [true, false]);
    }
}

#[test]
fn the_standby_ends_when_the_other_relay_is_no_longer_better() {
    let changes: [fn(&mut Vec<Harness>); 4] = [
        |all| all[0].accepting("b"),
        |all| all[1].unavailable("a"),
        |all| all[1].claim_failed(down()),
        |all| all.truncate(1),
    ];
    for (case, change) in changes.into_iter().enumerate() {
        let mut relays = Relays::reaching(["a", "a b"]);
        assert!(relays.run_for(2 * LEASE_SECONDS)[0]);

        change(&mut relays.all);

        assert!(!relays.run_for(6)[0], "case {case}");
    }
}

#[test]
fn healthy_relays_write_nothing() {
    let mut relays = Relays::reaching(["a b http"; 2]);

    relays.run_for(60);

    assert_eq!(relays.entries, BTreeMap::new());
}
