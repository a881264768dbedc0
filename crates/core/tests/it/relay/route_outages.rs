//! Rows behind an open route circuit wait with few updates, and leave promptly once their route works.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::relay::Input;
use consign_core::retry::RetryPolicy;
use consign_core::route::RouteTable;
use consign_core::systemic::SystemicFailure;

use super::system::{System, app};
use crate::harness::{Harness, confirmed, millis, rejected, release_delay, row, rule, seconds, unroutable};

/// The longest pause between two probes, and the time until a candidate has been claimed and chosen.
const RECOVERY: Duration = Duration::from_secs(15);

fn routes(key: &str) -> RouteTable {
    RouteTable::new(vec![rule("*", "app", key)], vec![app()])
}

/// Returns a relay whose broker has no binding for these types.
fn broker(key: &str, unbound_types: &'static [&'static str]) -> System {
    let mut system =
        System { failure: unroutable(), retry: RetryPolicy::default(), ..System::new(unbound_types) };
    system.relays.clear();
    system.start_relay(routes(key));
    system
}

fn insert_with_key(system: &mut System, key: &str, count: usize) {
    system.insert("Created", count);
    system.rows.iter_mut().rev().take(count).for_each(|row| row.business_key = Some(key.into()));
}

#[test]
fn ten_minutes_without_a_binding_update_each_row_at_most_twenty_times() {
    for (key, relays) in [("{event_type}", 1), ("{event_type}", 2), ("{event_type}.{aggregate_id}", 1)] {
        let mut system = broker(key, &["Mail"]);
        (1..relays).for_each(|_| system.start_relay(routes(key)));
        system.insert("Mail", 3000);

        for second in 1..=600 {
            system.insert("Created", 1);
            system.run(seconds(1));
            assert_eq!(system.delivered.len(), second);
        }
        system.failing_types = &[];
        system.run(RECOVERY);

        assert_eq!(system.delivered.len(), 3600, "{key}, {relays} relays");
        let updates = system.updates - 2 * 600;
        assert!(updates <= 20 * 3000, "{key}, {relays} relays: {updates}");
    }
}

#[test]
fn rows_of_different_ages_share_few_delays_and_so_few_statements() {
    let mut harness = Harness::publishing(5);
    harness.relay.allow_waking();
    harness.complete_all("e", 0..5, &unroutable());
    harness.settle_all();
    harness.pass(seconds(50));
    harness.claimed([]);

    harness.claimed((0..500).map(|number| row(number.to_string(), "a").age(millis(100 * number))));

    let delays: BTreeSet<_> = harness.settle_all().iter().map(|(_, to)| release_delay(to)).collect();
    assert!((3..=5).contains(&delays.len()), "{delays:?}");
}

#[test]
fn the_recovery_of_one_route_does_not_wake_the_rows_of_another() {
    let mut system = broker("{event_type}", &["Mail", "Paid"]);
    system.insert("Mail", 1000);
    system.insert("Paid", 20);
    system.run(seconds(100));

    system.failing_types = &["Mail"];
    system.updates = 0;
    system.run(RECOVERY);

    assert_eq!(system.delivered.len(), 20);
    assert!(system.updates < 1000, "{}", system.updates);
}

#[test]
fn the_successes_of_one_key_do_not_keep_waking_the_rows_of_another_key_of_its_route() {
    let mut system = broker("{business_key}", &[]);
    system.receiver = Box::new(|_, publish| {
        (Duration::ZERO, if publish.route.key == "bound" { confirmed() } else { unroutable() })
    });
    insert_with_key(&mut system, "unbound", 3000);

    for round in 1..=20 {
        // These open the circuit again, and the bound event closes it.
        insert_with_key(&mut system, "unbound", 5);
        system.run(seconds(15));
        insert_with_key(&mut system, "bound", 1);
        system.run(RECOVERY);
        assert_eq!(system.delivered.len(), round);
    }
    assert!(system.updates <= 20 * 3100, "{}", system.updates);

    system.receiver = Box::new(|_, _| (Duration::ZERO, confirmed()));
    system.run(RECOVERY);
    let is_marked = |(_, id): &&(_, usize)| system.rows[*id].last_error.contains("waits for");
    assert_eq!(system.pending.iter().filter(is_marked).count(), 0);
}

#[test]
fn a_healthy_event_among_poison_messages_becomes_the_probe() {
    let mut system = broker("{event_type}", &[]);
    system.receiver = Box::new(|_, publish| {
        (
            Duration::ZERO,
            if publish.event.business_key.is_some() { rejected("too large") } else { confirmed() },
        )
    });
    insert_with_key(&mut system, "large", 5);
    system.run(seconds(300));

    insert_with_key(&mut system, "large", 3);
    system.insert("Created", 1);
    system.run(seconds(60));

    assert_eq!(system.delivered, [8]);
}

#[test]
fn a_restart_or_a_reload_with_a_corrected_key_wakes_the_rows() {
    for restarts in [false, true] {
        let mut system = broker("mistyped", &["Mail"]);
        system.insert("Mail", 100);
        system.run(seconds(100));

        system.failing_types = &[];
        if restarts {
            system.relays.clear();
            system.start_relay(routes("correct"));
        } else {
            system.relays[0].handle(system.now, Input::Reconfigure(Box::default(), routes("correct")));
        }
        system.run(seconds(4));

        assert_eq!(system.delivered.len(), 100, "restarts: {restarts}");
    }
}

#[test]
fn a_standby_with_a_corrected_key_wakes_the_rows_after_its_takeover() {
    let mut standby = broker("correct", &[]);
    standby.run(seconds(1));
    let mut system = broker("mistyped", &["Mail"]);
    system.insert("Mail", 100);
    system.run(seconds(100));

    system.failing_types = &[];
    system.relays = standby.relays;
    let scope = "app Mail mistyped".into();
    system.shared_failure =
        Some(SystemicFailure { scope, paused: Some(Duration::ZERO), ..SystemicFailure::default() });
    system.run(seconds(6));

    assert_eq!(system.delivered.len(), 100);
}
