//! Per-provider limits and `Retry-After`.

use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::relay::Input;
use consign_core::route::{DestinationName, Limits};
use consign_core::settle::Transition;

use crate::harness::{Harness, confirmed, routes, rows, seconds};

fn limited(waiting: usize) -> Harness {
    let mut harness = Harness::with_defaults();
    let routes =
        routes(&["a"]).with_limits(DestinationName::new("a"), Limits { window: 2, deadline: seconds(20) });
    harness.feed(Input::Reconfigure(Box::default(), routes));
    harness.claimed(rows("e", 2 + waiting, "a"));
    harness
}

#[test]
fn a_request_has_its_whole_deadline_or_does_not_begin() {
    let mut harness = limited(1);
    assert_eq!(harness.in_flight_ids(), ["e0", "e1"]);
    assert_eq!(harness.in_flight[0].publish.deadline, harness.now.plus(seconds(20)));

    harness.pass(seconds(6));
    harness.complete("e0", confirmed());

    assert_eq!(harness.in_flight_ids(), ["e1"]);
}

#[test]
fn retry_after_outlasts_the_answers_to_earlier_requests() {
    let mut harness = limited(0);

    harness.complete(
        "e0",
        Outcome::Unknown(UnknownReason::Answered { status: 503, retry_after: Some(seconds(3600)) }),
    );
    harness.complete("e1", confirmed());

    assert!(matches!(harness.settle_all()[0].1, Transition::Release { delay, .. } if delay == seconds(3600)));
    harness.pass(seconds(60));
    assert!(harness.claims.is_empty());
}
