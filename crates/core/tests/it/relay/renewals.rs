//! The lease of an HTTP call is renewed while the call runs.

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_core::relay::{Input, Report};

use super::providers::calling;
use crate::harness::{Harness, confirmed, seconds};

/// Lets the time pass until the relay asks for a renewal, and answers it. Returns the seconds and the renewed ids.
fn renew(harness: &mut Harness, has_lease: impl Fn(&str) -> bool) -> (u64, Vec<String>) {
    let mut waited = 0;
    while harness.renewals.is_empty() && waited < 60 {
        harness.pass(seconds(1));
        waited += 1;
    }
    let renewal = harness.renewals.pop_front().expect("a renewal is due");
    let ids: Vec<String> = renewal.rows().map(|(id, _)| id.to_string()).collect();
    let answers = ids.iter().map(|id| has_lease(id)).collect();
    harness.feed(Input::Renewed(renewal, answers));
    (waited, ids)
}

#[test]
fn a_call_has_its_whole_timeout_and_a_lease_with_time_to_spare() {
    let mut harness = calling();
    assert_eq!(harness.in_flight[0].publish.deadline, harness.now.plus(seconds(600)));

    for _ in 0..20 {
        let (waited, ids) = renew(&mut harness, |_| true);
        assert!(waited <= 16, "{waited}");
        assert_eq!(ids, ["e0", "e1"]);
    }
    harness.complete("e0", confirmed());

    assert_eq!(renew(&mut harness, |_| true).1, ["e1"]);
}

#[test]
fn a_lost_lease_is_reported_and_not_renewed_again() {
    let mut harness = calling();

    renew(&mut harness, |id| id == "e1");

    assert!(harness.reports.contains(&Report::LeaseLost(EventId::stored("e0"))));
    assert_eq!(renew(&mut harness, |_| true).1, ["e1"]);
    assert_eq!(harness.in_flight_ids(), ["e0", "e1"], "the call keeps its slot");
}

#[test]
fn a_failed_renewal_is_repeated_soon_even_during_a_shutdown() {
    let mut harness = calling();
    harness.feed(Input::Drain);
    harness.pass(seconds(10));
    harness.renewals.pop_front().expect("a renewal is due");

    harness.feed(Input::RenewalFailed(StoreError::Unavailable("restarting".into())));

    assert_eq!(renew(&mut harness, |_| true).0, 1);
}
