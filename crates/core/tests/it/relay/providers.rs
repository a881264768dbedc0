//! Per-provider limits and `Retry-After`.

use consign_core::outcome::FailureKind;
use consign_core::relay::Input;
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::Transition;

use crate::harness::{Harness, answered, confirmed, routes, rows, seconds};

/// Returns a relay that has started two calls with a timeout of ten minutes.
pub fn calling() -> Harness {
    let mut harness = Harness::with_defaults();
    let routes =
        routes(&["a"]).with_limits(DestinationName::new("a"), Limits { window: 2, deadline: seconds(600) });
    harness.feed(Input::Reconfigure(Box::default(), routes));
    harness.claimed(rows("e", 2, "a"));
    harness
}

#[test]
fn retry_after_outlasts_the_answers_to_earlier_requests() {
    let mut harness = calling();

    harness.complete("e0", answered(FailureKind::InDoubt, 503, Some(seconds(3600))));
    harness.complete("e1", confirmed());

    assert!(matches!(harness.settle_all()[0].1, Transition::Release { delay, .. } if delay == seconds(3600)));
    harness.pass(seconds(60));
    harness.claimed(rows("f", 1, "a"));
    assert!(harness.in_flight.is_empty());
}
