//! How batches grow in a backlog, and shrink again.

use std::time::Duration;

use consign_core::relay::{DeadHead, Input, RelaySettings};
use consign_core::settle::Settled;

use crate::harness::{Harness, confirmed, down, millis, rows, seconds};

/// A relay with an endless backlog.
struct Backlog {
    harness: Harness,
    claims: usize,
}

impl Backlog {
    fn new(mut settings: RelaySettings) -> Self {
        settings.window = 10_000;
        let mut harness = Harness::new(settings, &["a"]);
        harness.relay.allow_large_batches();
        Self { harness, claims: 0 }
    }

    /// Lets the relay claim all that it wants, and confirms it after `delay`. Returns the largest claim, and the
    /// number of rows that the relay held.
    fn round(&mut self, delay: Duration) -> (u32, usize) {
        let harness = &mut self.harness;
        let mut largest = 0;
        while let Some(limit) = harness.claims.front().map(|request| request.limit) {
            self.claims += 1;
            largest = largest.max(limit);
            harness.claimed_of_more(rows(&format!("claim{}-", self.claims), limit as usize, "a"));
        }
        let held = harness.relay.held();
        harness.pass(delay);
        for publish in std::mem::take(&mut harness.in_flight) {
            harness.relay.record_outcome(harness.now, publish.id, confirmed());
        }
        harness.feed(Input::Timer);
        while !harness.settles.is_empty() {
            harness.settled(Settled::Applied);
        }
        (largest, held)
    }

    /// Returns the result of the last of `count` rounds.
    fn rounds(&mut self, count: usize, delay: Duration) -> (u32, usize) {
        (0..count).map(|_| self.round(delay)).reduce(|_, last| last).unwrap()
    }
}

#[test]
fn batches_grow_while_the_destination_is_quick_and_shrink_when_it_is_slow() {
    let mut backlog = Backlog::new(RelaySettings::default());

    assert_eq!(backlog.round(millis(100)), (500, 1000));
    let (batch, held) = backlog.rounds(6, millis(100));
    assert!(batch == 2000 && (6001..=8000).contains(&held), "{batch}, {held}");
    assert_eq!(backlog.rounds(5, millis(4000)), (500, 1000));
}

#[test]
fn batches_do_not_grow_for_a_slow_destination() {
    assert_eq!(Backlog::new(RelaySettings::default()).rounds(5, millis(1500)), (500, 1000));
}

#[test]
fn batches_are_small_again_after_the_backlog() {
    let mut backlog = Backlog::new(RelaySettings::default());
    backlog.rounds(6, millis(100));

    backlog.harness.claimed([]);

    assert_eq!(backlog.harness.claim_request().limit, 500);
}

#[test]
fn the_limits_that_a_user_has_set_are_obeyed() {
    let defaults = RelaySettings::default;
    for (settings, sizes) in [
        (RelaySettings { held_rows: 1000, ..defaults() }, (500, 1000)),
        (RelaySettings { held_rows: 100, ..defaults() }, (50, 100)),
        (RelaySettings { batch_rows: 200, ..defaults() }, (200, 1000)),
        (RelaySettings::ordered(DeadHead::Block), (500, 2000)),
    ] {
        assert_eq!(settings.held_max(), sizes.1);
        assert_eq!(Backlog::new(settings).rounds(12, millis(10)), sizes);
    }
}

#[test]
fn a_claim_asks_for_as_many_rows_as_fit_and_grows_again_with_small_ones() {
    let mut harness = Harness::with_defaults();
    harness.claimed_of_more(rows("large", 4, "a").into_iter().map(|row| row.payload(1_000_000)));

    for limit in [4, 16, 64, 256, 500] {
        assert_eq!(harness.claims[0].limit, limit);
        harness.claimed_of_more(rows(&format!("small{limit}-"), limit as usize, "a"));
    }
}

#[test]
fn a_claim_shrinks_after_a_timeout_but_not_after_a_quick_failure() {
    let mut harness = Harness::with_defaults();

    for (took, limit) in [(2, 500), (10, 125), (10, 31)] {
        harness.pass(seconds(took));
        harness.claim_failed(down());
        harness.wait_for_claim();
        assert_eq!(harness.claims[0].limit, limit);
    }
}
