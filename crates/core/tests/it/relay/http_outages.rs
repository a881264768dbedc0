//! Pushes wait for the end of an outage with few row updates, and are then sent oldest first.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::outcome::{Outcome, answer_reason};
use consign_core::relay::failures::recall::POSTPONEMENT_MAX;

use super::system::{SLOW_TYPE, System, app, routes, unavailable};
use crate::harness::{confirmed, millis, refused, seconds, timed_out};

const TYPES: [&str; 3] = ["Created", "Paid", "Mail"];

#[test]
fn an_outage_of_ten_minutes_updates_each_row_at_most_twenty_times() {
    let not_found = Outcome::Unroutable { code: 404, text: answer_reason(404, "", b"") };
    for failure in [unavailable(None), unavailable(Some(seconds(2))), refused(), not_found] {
        for relays in [1, 2] {
            let mut system = System { failure: failure.clone(), ..System::new(&TYPES) };
            (1..relays).for_each(|_| system.start_relay(routes()));
            system.insert("Created", 1000);

            system.run(seconds(600));
            system.recover();

            assert!(system.updates <= 20_000, "{failure:?}, {relays} relays: {}", system.updates);
        }
    }
}

#[test]
fn after_an_outage_each_type_arrives_oldest_first_behind_the_probe() {
    for orders in [50, 700] {
        let mut system = System::new(&TYPES);
        for event_type in TYPES {
            system.insert(event_type, orders);
            system.run(seconds(3));
        }
        system.run(seconds(2));
        // These are retries, which may be due before the others are woken.
        let failed = std::mem::take(&mut system.called);

        system.recover();

        let mut others: Vec<_> = system.delivered[1..].iter().filter(|id| !failed.contains(id)).collect();
        // The types take turns. The sort is stable, so it keeps the order within each.
        others.sort_by_key(|id| **id / orders);
        let misplaced: Vec<_> = others.windows(2).filter(|pair| pair[0] > pair[1]).collect();
        assert!(others.len() > 2 * orders && misplaced.is_empty(), "{misplaced:?}");
    }
}

#[test]
fn after_an_outage_the_types_of_an_aggregate_arrive_oldest_first() {
    let mut system = System { aggregate_rows: 4, ..System::new(&TYPES) };
    for event_type in ["Created", "Created", "Paid", "Mail"].repeat(100) {
        system.insert(event_type, 1);
    }
    system.run(seconds(10));
    let failed = std::mem::take(&mut system.called);

    system.recover();

    let mut untried: Vec<_> = system.delivered[1..].iter().filter(|id| !failed.contains(id)).collect();
    untried.sort_by_key(|id| **id / 4);
    assert!(untried.len() > 300 && untried.is_sorted(), "{untried:?}");
}

#[test]
fn a_failing_handler_makes_only_its_own_events_wait() {
    for retry_after in [None, Some(seconds(2))] {
        let mut system = System { failure: unavailable(retry_after), ..System::new(&["Mail"]) };
        system.insert("Mail", 500);
        system.run_mixed_traffic(10);

        for second in 11..=120 {
            system.run_mixed_traffic(1);
            assert_eq!(system.delivered.len(), second, "{retry_after:?}");
            assert!(!system.relays[0].circuit_is_open(system.now, &app()));
        }

        system.recover();
        assert!(system.rows.iter().all(|row| row.attempts == 0));
        assert!(system.updates <= 20 * 620, "{retry_after:?}: {}", system.updates);
    }
}

#[test]
fn a_handler_that_hangs_leaves_a_slot_to_other_types() {
    let mut system = System { failure: timed_out(), ..System::new(&["Mail"]) };

    for second in 1..=120 {
        system.run_mixed_traffic(1);
        assert_eq!(system.delivered.len(), second);
    }

    assert!(system.hanging.len() <= 2, "only the probes of both circuits are in flight");
    system.failing_types = &[];
    system.run(seconds(15));
    system.recover();
}

#[test]
fn a_fast_type_does_not_pass_the_untried_events_of_a_slow_type_in_its_aggregate() {
    for (orders, pause) in [(16, millis(200)), (300, Duration::ZERO)] {
        let mut system = System { aggregate_rows: 10, ..System::new(&[]) };
        for _ in 0..orders {
            system.insert(SLOW_TYPE, 1);
            system.insert("Paid", 9);
            system.run(pause);
        }

        system.run(seconds(240));

        // The sort is stable, so it keeps the order of each aggregate's calls.
        system.called.sort_by_key(|id| id / 10);
        let first_misplaced = system.called.iter().enumerate().find(|(at, id)| at != *id);
        assert_eq!((first_misplaced, system.called.len()), (None, 10 * orders));
    }
}

#[test]
fn an_explicit_limit_on_attempts_also_applies_to_a_type_that_never_succeeds() {
    let mut system = System::new(&["Mail"]);
    let mut limited = routes();
    limited.limit_push_attempts("app", app());
    system.relays.clear();
    system.start_relay(limited);

    system.run_mixed_traffic(60);

    assert!(system.dead > 0);
}

/// Returns a system whose rows have just been postponed for minutes, and whose last probe has just failed.
fn long_outage() -> System {
    let mut system = System::new(&TYPES);
    system.insert("Created", 30);
    system.run(seconds(120));
    let calls = system.called.len();
    while system.called.len() == calls {
        system.run(millis(100));
    }
    system.run(seconds(3));
    system
}

#[test]
fn a_new_relay_wakes_the_rows_that_an_earlier_one_has_postponed() {
    let mut system = long_outage();
    system.failing_types = &[];
    system.relays.clear();
    system.start_relay(routes());

    system.run(seconds(1));

    assert_eq!(system.delivered, (0..30).collect::<Vec<_>>());
}

#[test]
fn a_standby_wakes_the_rows_of_the_leader_after_its_first_success() {
    let mut standby = System::new(&[]);
    standby.run(seconds(1));
    let mut system = System { relays: standby.relays, ..long_outage() };

    system.recover();
}

#[test]
fn a_relay_that_takes_the_first_probe_of_another_wakes_its_rows() {
    let mut other = System::new(&[]);
    other.run(millis(100));
    let mut system = System::new(&TYPES);
    system.insert("Created", 30);
    system.run(millis(100));
    // Leave only the postponed rows, and make one of them due as a probe.
    let soon = system.now.plus(seconds(10));
    system.pending.retain(|(due, _)| *due > soon);
    let (_, probe) = system.pending.pop_last().unwrap();
    assert!(!system.pending.is_empty());
    system.pending.insert((system.now.plus(millis(500)), probe));
    system.failing_types = &[];
    system.relays = other.relays;

    system.run(seconds(3));

    assert_eq!(system.pending, BTreeSet::new());
}

#[test]
fn probes_resume_within_five_minutes_if_their_candidates_are_discarded() {
    let mut system = long_outage();
    let soon = system.now.plus(seconds(60));
    system.pending.retain(|(due, _)| *due > soon);
    assert!(!system.pending.is_empty());
    system.failing_types = &[];

    system.run(POSTPONEMENT_MAX);

    assert_eq!((system.pending.len(), system.dead), (0, 0));
}

#[test]
fn a_healthy_event_with_a_strike_is_probed_beside_a_failing_one_that_has_none() {
    let mut system = System::new(&[]);
    let outage_ends = system.now.plus(seconds(60));
    system.receiver = Box::new(move |now, publish| {
        let id = publish.event.id.as_str();
        let succeeds = id == "1" || id == "0" && now > outage_ends;
        (Duration::ZERO, if succeeds { confirmed() } else { unavailable(None) })
    });
    for pause in [millis(100), seconds(3)] {
        system.insert("Mail", 1);
        system.run(pause);
    }
    system.insert("Mail", 1);

    system.run(seconds(1200));

    assert_eq!((system.rows[0].attempts, system.delivered), (1, vec![1, 0]));
}

#[test]
fn a_row_that_an_operator_makes_due_is_called_at_once() {
    let mut system = long_outage();
    system.called.clear();
    let (_, id) = system.pending.pop_last().unwrap();
    system.pending.insert((system.now, id));

    system.run(seconds(1));

    assert_eq!(system.called, [id]);
}

#[test]
fn no_relay_wakes_a_row_that_waits_for_a_retry_after() {
    let mut system = System { failure: unavailable(Some(seconds(60))), ..System::new(&TYPES) };
    system.insert("Created", 30);
    system.run(seconds(1));
    system.failing_types = &[];
    system.relays.clear();
    system.start_relay(routes());
    system.insert("Created", 1);

    system.run(seconds(55));

    assert_eq!(system.delivered, [30]);
    system.recover();
}
