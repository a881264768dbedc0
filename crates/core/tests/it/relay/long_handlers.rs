//! `concurrency`, which is 8 here, also limits the handlers that outlast the timeout of their push.

use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_core::relay::{Command, Input};
use consign_core::route::Limits;

use super::system::{System, app, routes};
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
fn a_fresh_relay_finds_another_type_behind_the_backlog_of_a_hanging_one() {
    for backlog in [8, 3000] {
        let mut system = with_long_handlers(&["Mail"], FOREVER);
        system.insert("Mail", backlog);
        system.run(seconds(16));

        system.run_healthy_traffic(200);

        assert_eq!(system.running_max, 8);
        system.assert_healthy_events_were_prompt();
    }
}

#[test]
fn two_hanging_types_keep_every_slot_and_the_others_share_the_extra_one() {
    let mut system = with_long_handlers(&["Mail", "Paid"], FOREVER);
    // Types that hang from the same moment would share seven slots, and leave the last one free.
    system.insert("Mail", 7);
    system.run(seconds(1));
    system.insert("Paid", 50);
    system.insert("Mail", 50);
    system.run(seconds(16));

    system.run_healthy_traffic(100);

    assert_eq!(system.running_max, 8);
    system.assert_healthy_events_were_prompt();
}

#[test]
fn a_second_hanging_type_takes_the_extra_slot_only_once() {
    let mut system = with_long_handlers(&["Mail", "Paid"], FOREVER);
    system.insert("Mail", 50);
    system.run(seconds(1));
    system.insert("Paid", 50);
    system.run(seconds(31));

    system.run_healthy_traffic(250);

    assert_eq!(system.running_max, 9);
    system.assert_healthy_events_were_prompt();
}

#[test]
fn an_event_does_not_wait_for_one_of_its_aggregate_that_has_no_slot() {
    let mut system = System { aggregate_rows: 1000, ..with_long_handlers(&["Mail"], FOREVER) };
    // Too few pushes time out to open the type's circuit.
    system.relays.clear();
    system.start_relay(routes().with_limits(app(), Limits { window: 2, deadline: seconds(15) }));
    system.insert("Mail", 5);
    system.run(seconds(16));

    system.run_healthy_traffic(30);

    system.assert_healthy_events_were_prompt();
}

#[test]
fn a_slot_is_kept_for_five_minutes_at_most() {
    let mut system = with_long_handlers(&["Mail"], FOREVER);
    system.insert("Mail", 20);

    system.run(seconds(314));
    assert_eq!(system.running.len(), 8);

    system.run(seconds(35));
    assert!(system.running.len() > 8, "a probe tests the handler again");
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
fn rows_behind_a_burst_of_timeouts_name_that_cause() {
    let mut system = with_long_handlers(&["Mail"], seconds(20));
    system.insert("Mail", 24);

    system.run(seconds(18));

    let errors: Vec<&str> = system.rows.iter().map(|row| row.last_error.as_str()).collect();
    assert!(errors.iter().any(|error| FailureReason::parse(error).is_call_timeout()), "{errors:?}");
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
