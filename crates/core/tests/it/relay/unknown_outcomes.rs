//! When an unknown publish outcome counts as a failed attempt of the event.

use std::time::Duration;

use consign_core::outcome::{Outcome, Part, UnknownReason};
use consign_core::ports::PublishMode;
use consign_core::relay::{RelaySettings, Report};
use consign_core::settle::Transition;

use crate::harness::{
    Harness, channel_closed, confirmed, connection_lost, rejected, row, rows, seconds, timed_out,
};

fn counted(to: &Transition) -> bool {
    match to {
        Transition::Retry { .. } | Transition::Dead { .. } => true,
        Transition::Release { .. } => false,
        Transition::Sent(_) => panic!("an unknown outcome led to SENT"),
    }
}

#[test]
fn a_timeout_counts_when_the_destination_answered_others_meanwhile() {
    let mut harness = Harness::publishing(2);
    harness.pass(seconds(1));
    harness.complete("e0", confirmed());
    harness.settle_all();

    harness.complete("e1", timed_out());

    assert!(counted(&harness.settle_one()));
}

#[test]
fn an_unavailable_partition_counts_no_attempts_and_leaves_the_circuit_closed() {
    let unsent = Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() };
    for outcome in [unsent, Outcome::Unknown(UnknownReason::PartitionFailed("no leader".into()))] {
        let mut harness = Harness::publishing(10);
        harness.pass(seconds(1));
        harness.complete("e0", confirmed());
        harness.settle_all();

        harness.complete_all("e", 1..5, &outcome);
        harness.pass(Duration::from_micros(10));
        harness.complete_all("e", 5..10, &outcome);

        let settled = harness.settle_all();
        assert!(settled.len() == 9 && settled.iter().all(|(_, to)| !counted(to)), "{settled:?}");
        assert!(settled.iter().all(|(_, to)| *to == settled[0].1), "one statement must release them all");
        assert_eq!(harness.breakers_opened(), 0);
    }
}

#[test]
fn older_events_of_an_unavailable_partition_are_retried_less_often() {
    for (age, expected) in [(0, 1), (3, 2), (600, 4)] {
        let mut harness = Harness::with_defaults();
        harness.claimed([row("e0", "a").age(seconds(age))]);

        harness.complete("e0", Outcome::PartRefused { part: Part::Partition, cause: "no leader".into() });

        let to = harness.settle_one();
        assert!(
            matches!(to, Transition::Release { delay, .. } if delay == seconds(expected)),
            "{age}: {to:?}"
        );
    }
}

#[test]
fn concurrent_timeouts_do_not_count_while_the_destination_is_silent() {
    let mut harness = Harness::publishing(2);

    harness.complete_all("e", 0..2, &timed_out());

    let settled = harness.settle_all();
    assert!(settled.iter().all(|(_, to)| !counted(to)), "{settled:?}");
}

#[test]
fn an_answer_from_before_the_publish_is_no_sign_of_health() {
    let mut harness = Harness::with_defaults();
    harness.publish_one(row("before", "a"), confirmed());
    harness.claimed(rows("e", 2, "a"));

    harness.complete("e0", timed_out());

    assert!(!counted(&harness.settle_one()));
}

#[test]
fn a_lone_timeout_counts_while_the_destination_is_healthy() {
    let mut harness = Harness::with_defaults();

    assert!(counted(&harness.publish_one(row("e", "a"), timed_out())));
}

/// A broker with a resource alarm accepts the bytes, then reports that it is blocked and confirms nothing.
#[test]
fn a_timeout_does_not_count_while_the_destination_is_unavailable() {
    let mut harness = Harness::with_defaults();
    harness.claimed(rows("alone", 1, "a"));
    harness.unavailable("a");
    harness.complete("alone0", timed_out());
    assert!(!counted(&harness.settle_one()));

    harness.accepting("a");
    harness.claimed(rows("e", 2, "a"));
    harness.pass(seconds(1));
    harness.complete("e0", confirmed());
    harness.settle_all();
    harness.unavailable("a");
    harness.complete("e1", timed_out());

    assert!(
        !counted(&harness.settle_one()),
        "a response from before the outage does not show that the broker is healthy"
    );
}

#[test]
fn a_lost_connection_counts_only_against_a_lone_publish() {
    let mut harness = Harness::with_defaults();
    assert!(counted(&harness.publish_one(row("e", "a"), connection_lost())));

    harness.claimed(rows("e", 3, "a"));
    // Even a confirm for another message does not attribute the lost connection to this one.
    harness.pass(seconds(1));
    harness.complete("e0", confirmed());
    harness.complete("e1", connection_lost());
    harness.complete("e2", connection_lost());

    let settled = harness.settle_all();
    assert!(settled[1..].iter().all(|(_, to)| !counted(to)), "{settled:?}");
}

#[test]
fn an_hour_without_confirms_dead_letters_no_row() {
    let mut harness = Harness::with_defaults();
    let end = harness.now.plus(Duration::from_hours(1));
    let mut attempt = 1;
    while harness.now < end {
        // Discard the claim from before the last timeout, whose lease is nearly over.
        harness.claimed([]);
        harness.claimed([row("e", "a").attempt(attempt).age(Duration::from_hours(2))]);
        harness.pass(seconds(15));
        harness.complete("e", timed_out());
        let to = harness.settle_one();
        assert!(!matches!(to, Transition::Dead { .. }), "{to:?} after {attempt} attempts");
        attempt += u32::from(counted(&to));
    }

    assert!(attempt <= 6, "{attempt}");
}

#[test]
fn messages_on_a_closed_channel_are_retried_one_at_a_time() {
    let mut harness = Harness::publishing(4);

    harness.close_channel(4);

    let mut tried = Vec::new();
    while let Some(entry) = harness.in_flight.first() {
        assert_eq!(harness.in_flight.len(), 1, "one at a time");
        assert_eq!(entry.mode, PublishMode::Quarantine);
        let event = entry.event().to_owned();
        harness.complete(&event, confirmed());
        tried.push(event);
    }
    assert_eq!(tried, ["e0", "e1", "e2", "e3"]);
    let quarantined = harness.reports.iter().filter(|one| matches!(one, Report::Quarantined(..))).count();
    assert_eq!(quarantined, 1, "the quarantine is reported once");
}

#[test]
fn only_the_message_that_closed_the_channel_is_dead_lettered() {
    let mut harness = Harness::with_defaults();
    let poison = harness.suspected(row("e2", "a"));
    harness.claimed([row("e0", "a"), row("e1", "a"), poison, row("e3", "a")]);
    harness.close_channel(4);

    for number in 0..4 {
        let poison = rejected("406 too large");
        harness.complete(&format!("e{number}"), if number == 2 { poison } else { confirmed() });
    }

    let settled = harness.settle_all();
    for (event, to) in &settled {
        assert_eq!(matches!(to, Transition::Dead { .. }), event == "e2", "{event}: {to:?}");
        assert_eq!(matches!(to, Transition::Sent(_)), event != "e2", "{event}: {to:?}");
    }
    assert_eq!(settled.len(), 4);
}

#[test]
fn a_message_that_closes_its_own_channel_is_counted() {
    let mut harness = Harness::with_defaults();
    harness.publish(row("e", "a"), channel_closed());
    assert_eq!(harness.mode("e"), PublishMode::Quarantine);

    harness.complete("e", channel_closed());

    assert!(counted(&harness.settle_one()));
}

/// The closed channel is caused by the message, so it must not block other messages.
#[test]
fn messages_that_close_their_own_channels_do_not_open_the_breaker() {
    let mut harness = Harness::publishing(8);
    harness.close_channel(8);

    harness.complete_all("e", 0..8, &channel_closed());

    assert_eq!(harness.breakers_opened(), 0);
    assert_eq!(harness.settle_all().len(), 8);
}

#[test]
fn other_destinations_are_claimed_for_during_a_quarantine() {
    let mut harness = Harness::new(RelaySettings::default(), &["a", "b"]);
    harness.claimed_of_more(rows("e", 2, "a"));
    harness.close_channel(2);

    harness.claimed_of_more([row("free", "b")]);

    assert_eq!(harness.in_flight_ids(), ["e0", "free"]);
    assert_eq!(harness.claims.len(), 1);
}

/// Some messages make the broker close the whole connection (AMQP hard errors), so suspects go alone.
#[test]
fn the_window_of_a_destination_is_held_while_its_suspects_are_tried() {
    let mut harness = Harness::with_window(2);
    harness.claimed_of_more(rows("e", 4, "a"));
    harness.claimed_of_more([]);
    harness.close_channel(2);

    assert_eq!(harness.in_flight_ids(), ["e0"]);
    harness.complete("e0", confirmed());
    assert_eq!(harness.in_flight_ids(), ["e1"]);
    harness.pass(seconds(1));
    assert!(harness.claims.is_empty(), "nothing is claimed while the only destination is quarantined");

    harness.complete("e1", confirmed());
    assert_eq!(harness.in_flight_ids(), ["e2", "e3"]);
    assert_eq!(harness.mode("e2"), PublishMode::Window);
    assert_eq!(harness.claims.len(), 1);
}

#[test]
fn suspects_respect_a_destination_that_became_unavailable() {
    let mut harness = Harness::publishing(3);
    harness.close_channel(3);
    assert_eq!(harness.in_flight_ids(), ["e0"]);

    harness.unavailable("a");
    harness.complete("e0", connection_lost());

    assert!(harness.in_flight.is_empty(), "{:?}", harness.in_flight);
    let settled = harness.settle_all();
    assert_eq!(settled.len(), 3);
    assert!(settled.iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
}

#[test]
fn suspects_keep_their_lease_and_are_not_published_beyond_it() {
    let mut harness = Harness::with_defaults();
    let asked = harness.now;
    harness.claimed(rows("e", 3, "a"));
    harness.pass(seconds(14));
    harness.close_channel(3);
    assert_eq!(harness.in_flight[0].publish.deadline, asked.plus(seconds(25)));

    harness.pass(seconds(11));
    harness.complete("e0", timed_out());

    assert!(harness.in_flight.is_empty());
    let settled = harness.settle_all();
    assert_eq!(settled.len(), 3);
    assert!(settled[1..].iter().all(|(_, to)| matches!(to, Transition::Release { .. })), "{settled:?}");
}

/// Opens the breaker and closes the probe's channel, so that the probe is retried alone.
fn quarantined_probe() -> Harness {
    let mut harness = Harness::with_defaults();
    harness.open_breaker(&timed_out());
    harness.claimed([row("probe", "a")]);
    assert_eq!(harness.mode("probe"), PublishMode::Window);
    harness.complete("probe", channel_closed());
    assert_eq!(harness.mode("probe"), PublishMode::Quarantine);
    harness
}

/// The probe itself may be the message that closes channels, and the breaker must still recover.
#[test]
fn a_quarantined_probe_closes_the_breaker_when_it_is_confirmed() {
    let mut harness = quarantined_probe();

    harness.complete("probe", confirmed());

    assert!(matches!(harness.settle_one(), Transition::Sent(_)));
    assert_eq!(harness.claim_request().limit, 500);
}

#[test]
fn a_quarantined_probe_reopens_the_breaker_when_it_fails() {
    let mut harness = quarantined_probe();

    harness.complete("probe", timed_out());
    harness.settle_all();

    assert!(harness.wait_for_claim() >= seconds(1), "the backoff grew");
    assert_eq!(harness.claim_request().limit, 1);
}

#[test]
fn an_abandoned_publish_does_not_count_as_a_failure() {
    let mut harness = Harness::with_defaults();

    let old = row("e", "a").attempt(99).age(Duration::from_hours(99));
    let to = harness.publish_one(old, Outcome::Unknown(UnknownReason::Abandoned));

    assert!(!counted(&to));
}
