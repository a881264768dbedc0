//! When the relay recovers rows with expired leases.

use consign_core::ports::StoreError;
use consign_core::relay::{Input, RelaySettings, Report};
use consign_core::settle::{SweepRequest, Swept};

use crate::harness::{Harness, down, millis, seconds};

fn failed(harness: &mut Harness, error: StoreError) {
    harness.sweeps.pop_front().expect("a sweep is open");
    harness.feed(Input::SweepFailed(error));
}

#[test]
fn a_relay_sweeps_at_its_start_even_while_no_destination_accepts() {
    let harness = Harness::disconnected(RelaySettings::default(), &["a"]);

    let attempts_max = 20;
    let min_age_before_dead = seconds(900);
    let request = SweepRequest { limit: 500, delay: seconds(10), attempts_max, min_age_before_dead };
    assert_eq!(harness.sweeps, [request]);
}

#[test]
fn a_sweep_follows_every_two_seconds() {
    let mut harness = Harness::with_defaults();
    harness.swept(3);

    harness.pass(millis(1_999));
    assert!(harness.sweeps.is_empty());

    harness.pass(millis(1));
    assert_eq!(harness.sweeps.len(), 1);
    assert_eq!(harness.relay.totals().swept, 3);
}

/// Later events of their aggregates have already waited for a whole lease.
#[test]
fn swept_rows_that_are_due_at_once_are_claimed_at_once() {
    for (delay, claims) in [(seconds(0), 1), (seconds(10), 0)] {
        let settings = RelaySettings { sweep_delay: delay, ..RelaySettings::default() };
        let mut harness = Harness::new(settings, &["a"]);
        for _ in 0..12 {
            harness.claimed([]);
        }
        assert!(harness.claims.is_empty(), "the relay waits for the next poll");

        harness.sweeps.clear();
        harness.feed(Input::Swept(Swept { returned: 1, dead: 0 }));

        assert_eq!(harness.claims.len(), claims, "delay {delay:?}");
    }
}

#[test]
fn a_full_sweep_is_followed_by_another_at_once() {
    for swept in [Swept { returned: 500, dead: 0 }, Swept { returned: 499, dead: 1 }] {
        let mut harness = Harness::with_defaults();
        harness.sweeps.pop_front().expect("a sweep is open");

        harness.feed(Input::Swept(swept));

        assert_eq!((harness.sweeps.len(), harness.relay.totals().swept), (1, 500), "{swept:?}");
    }
}

#[test]
fn a_failed_sweep_is_reported_and_another_follows() {
    let mut harness = Harness::with_defaults();

    failed(&mut harness, down());

    assert!(matches!(harness.reports.as_slice(), [Report::Store("sweep", _)]));
    harness.pass(millis(1_999));
    assert!(harness.sweeps.is_empty());
    harness.pass(seconds(5));
    assert_eq!(harness.sweeps.len(), 1);
}

#[test]
fn a_failing_sweep_does_not_slow_down_claims() {
    let mut harness = Harness::with_defaults();
    for _ in 0..10 {
        failed(&mut harness, StoreError::Contended("locked".into()));
        while harness.sweeps.is_empty() {
            if !harness.claims.is_empty() {
                harness.claimed([]);
            }
            harness.pass_to_timer();
        }
    }
    harness.claim_failed(StoreError::Unavailable("a blip".into()));

    harness.pass(millis(100));

    assert_eq!(harness.claims.len(), 1);
}
