//! The backlog of a slow HTTP provider drains at the provider's speed, with few row updates.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::relay::{Input, RelaySettings};
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::{Settled, Transition};
use consign_core::time::Monotonic;

use crate::harness::{Harness, confirmed, millis, routes, row, seconds};

const EVENTS: usize = 6000;
const LIMITS: Limits = Limits { window: 8, deadline: Duration::from_secs(15) };
/// The id of an event for the destination `b`. It sorts behind the backlog.
const URGENT: &str = "urgent";

/// A relay, and a table with a backlog for the provider `a`.
struct Backlog {
    harness: Harness,
    /// The due time and id of each NEW row.
    table: BTreeSet<(Monotonic, String)>,
    sent: BTreeSet<String>,
    updates: usize,
    /// Whether recalls find no row, as before the postponements are committed.
    hides_surplus: bool,
}

impl Backlog {
    fn new(destinations: &[&str]) -> Self {
        let mut harness = Harness::new(RelaySettings::default(), destinations);
        let routes = routes(destinations).with_limits(DestinationName::new("a"), LIMITS);
        harness.feed(Input::Reconfigure(Box::default(), routes));
        let table = (0..EVENTS).map(|number| (harness.now, format!("e{number}"))).collect();
        Self { harness, table, sent: BTreeSet::new(), updates: 0, hides_surplus: false }
    }

    /// Runs for `span`, during which each call takes `latency`.
    fn run(&mut self, span: Duration, latency: Duration) {
        let until = self.harness.now.plus(span);
        while self.harness.now < until {
            self.answer_as_store();
            let harness = &mut self.harness;
            harness.pass(millis(10));
            let latest = harness.now.plus(LIMITS.deadline).minus(latency);
            let ended: Vec<_> = harness
                .in_flight
                .extract_if(.., |call| call.publish.deadline <= latest || call.event() == URGENT)
                .collect();
            for call in ended {
                harness.feed(Input::Outcome(call.id, confirmed()));
            }
        }
    }

    fn answer_as_store(&mut self) {
        let Self { harness, table, sent, updates, hides_surplus } = self;
        let now = harness.now;
        if let Some(recall) = harness.relay.poll_recall(now) {
            let limit = if *hides_surplus { 0 } else { recall.rows_max() as usize };
            let recalled: Vec<_> = table.extract_if(.., |(due, _)| *due > now).take(limit).collect();
            let rows = recalled.len();
            table.extend(recalled.into_iter().map(|(_, id)| (now, id)));
            *updates += rows;
            harness.relay.finish_recall(now, &recall, rows.try_into().unwrap());
            harness.feed(Input::Timer);
        }
        if let Some(limit) = harness.claims.front().map(|request| request.limit as usize) {
            let due = table.iter().take(limit).take_while(|(due, _)| *due <= now).count();
            *updates += due;
            let ids = (0..due).map(|_| table.pop_first().unwrap().1);
            let rows = ids.map(|id| row(&id, if id == URGENT { "b" } else { "a" }));
            if due == limit {
                harness.claimed_of_more(rows);
            } else {
                harness.claimed(rows);
            }
        }
        while !harness.settles.is_empty() {
            for (id, to) in harness.settling() {
                *updates += 1;
                if let Transition::Release { delay, .. } = to {
                    table.insert((now.plus(delay), id));
                } else {
                    sent.insert(id);
                }
            }
            harness.settled(Settled::Applied);
        }
    }
}

#[test]
fn a_slow_provider_stays_busy_and_its_rows_are_rarely_rewritten() {
    for (destinations, updates_max) in [(&["a"][..], 3), (&["a", "b"], 5)] {
        let mut backlog = Backlog::new(destinations);

        // The provider takes 40 events a second.
        backlog.run(seconds(151), millis(200));

        assert_eq!(backlog.sent.len(), EVENTS, "{destinations:?}");
        assert!(backlog.updates <= updates_max * EVENTS, "{destinations:?}: {}", backlog.updates);
    }
}

#[test]
fn the_surplus_is_recalled_when_the_provider_becomes_faster() {
    let mut backlog = Backlog::new(&["a", "b"]);
    backlog.run(seconds(20), millis(500));

    backlog.run(seconds(20), millis(20));

    assert_eq!(backlog.sent.len(), EVENTS);
    // The rows that were claimed before the first answer may be released once more.
    let unmeasured = RelaySettings::default().held_at_first();
    assert!(backlog.updates <= 5 * EVENTS + 2 * unmeasured, "{}", backlog.updates);
}

#[test]
fn a_recall_that_missed_the_surplus_is_repeated() {
    let mut backlog = Backlog::new(&["a", "b"]);
    backlog.run(seconds(20), millis(300));
    backlog.hides_surplus = true;
    backlog.run(seconds(5), millis(20));

    backlog.hides_surplus = false;
    backlog.run(seconds(25), millis(20));

    assert_eq!(backlog.sent.len(), EVENTS);
}

#[test]
fn an_event_for_another_destination_overtakes_the_backlog() {
    for latency in [millis(200), seconds(14)] {
        let mut backlog = Backlog::new(&["a", "b"]);
        // With the default, a full queue and the calls in flight leave no room for a claim until the first answer.
        let settings = RelaySettings { held_rows: 2000, ..RelaySettings::default() };
        let routes = routes(&["a", "b"]).with_limits(DestinationName::new("a"), LIMITS);
        backlog.harness.feed(Input::Reconfigure(Box::new(settings), routes));
        backlog.table.insert((backlog.harness.now, URGENT.into()));

        backlog.run(seconds(2), latency);

        assert!(backlog.sent.contains(URGENT), "{latency:?}");
    }
}
