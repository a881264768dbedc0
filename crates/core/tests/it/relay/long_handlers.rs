//! `concurrency`, which is 8 here, also limits the handlers that outlast the timeout of their push.

use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_core::relay::{Command, Input};

use super::system::System;
use crate::harness::seconds;

const FOREVER: Duration = Duration::from_hours(24);

/// Returns a system whose relay has seen no event yet.
fn with_long_handlers(event_types: &[&'static str], duration: Duration) -> System {
    let long_handlers = event_types.iter().map(|event_type| (*event_type, duration)).collect();
    System { long_handlers, ..System::new(&[]) }
}

#[test]
fn a_batch_of_long_jobs_runs_seven_at_a_time_beside_the_other_types() {
    let mut system = with_long_handlers(&["Mail"], seconds(60));
    system.run_healthy_traffic(1);
    system.insert("Mail", 30);

    // Five rounds, and a few seconds between them.
    system.run_healthy_traffic(330);

    assert_eq!(system.running_max, 7);
    assert_eq!(system.count_mails(&system.called), 30, "no job is pushed while it runs");
    assert_eq!(system.count_mails(&system.delivered), 30);
    assert_eq!((system.pending.len(), system.dead), (0, 0));
    system.assert_healthy_events_were_prompt();
}

#[test]
fn hanging_types_leave_a_slot_to_a_type_that_has_been_seen() {
    let mut system = with_long_handlers(&["Mail", "Paid"], FOREVER);
    system.run_healthy_traffic(1);
    system.insert("Mail", 8);
    system.insert("Paid", 8);
    system.run(seconds(16));

    system.run_healthy_traffic(200);

    assert_eq!(system.running_max, 7);
    system.assert_healthy_events_were_prompt();
}

#[test]
fn no_further_handler_starts_while_all_slots_are_kept() {
    let mut system = with_long_handlers(&["Mail"], FOREVER);
    system.insert("Mail", 50);
    system.run(seconds(16));

    system.run_healthy_traffic(100);

    assert_eq!((system.called.len(), system.running_max), (8, 8));
}

#[test]
fn a_slot_is_kept_for_five_minutes_at_most() {
    let mut system = with_long_handlers(&["Mail"], FOREVER);
    system.insert("Mail", 20);

    system.run(seconds(314));
    assert_eq!(system.running.len(), 8);

    system.run(seconds(35));
    assert!(system.running.len() > 8, "further pushes start");
}

#[test]
fn a_late_success_is_recorded_at_once_and_only_a_longer_wait_is_a_problem() {
    let mut system = with_long_handlers(&["Mail"], seconds(50));
    system.insert("Mail", 1);

    system.run(seconds(20));
    assert!(
        FailureReason::parse(&system.rows[0].last_error).is_slow_handler(),
        "{}",
        system.rows[0].last_error
    );
    system.run(seconds(20));
    assert!(
        FailureReason::parse(&system.rows[0].last_error).is_locked_marker(),
        "{}",
        system.rows[0].last_error
    );
    system.run(seconds(11));

    assert_eq!((system.pending.len(), system.relays[0].totals().sent, system.called.len()), (0, 1, 1));
}

#[test]
fn other_successes_do_not_recall_the_row_of_a_running_handler() {
    let mut system = with_long_handlers(&["Mail"], FOREVER);
    system.insert("Mail", 7);
    system.run(seconds(16));
    let before = system.updates;

    system.run_healthy_traffic(60);

    // A row is claimed and released every 15 seconds.
    let mail_updates = system.updates - before - 2 * system.delivered.len();
    assert!(mail_updates <= 7 * 2 * 5, "{mail_updates}");
}

#[test]
fn a_shutdown_does_not_wait_for_kept_slots() {
    let mut system = with_long_handlers(&["Mail"], FOREVER);
    system.insert("Mail", 1);
    system.run(seconds(20));

    let relay = &mut system.relays[0];
    relay.handle(system.now, Input::Drain);

    assert!(matches!(relay.next_command(), Some(Command::Stopped)));
}
