//! Each key's events first arrive in their order. `outages` checks that too, for failing destinations and relays.

use super::broker::refused;
use super::case::{Case, WINDOW, events, key_and_version};

behaviours! { on [postgres, mysql, mariadb, sqlite]:
    a_backlog_of_mixed_sizes_arrives_once_and_in_order for each_mode_and_sequence,
    only_events_in_flight_overtake_a_refused_one for kinds_that_keep_order,
}
behaviours! { on [postgres, mysql, mariadb]:
    a_commit_behind_a_backlog_is_not_overtaken for kinds_that_keep_order,
}

async fn a_backlog_of_mixed_sizes_arrives_once_and_in_order(case: Case) {
    // A payload above 4 KiB may need a query of its own.
    let payload =
        |id: &str| format!("{id}{}", "x".repeat([1, 5_000, 1, 20_000][key_and_version(id).1 as usize % 4]));
    let backlog = events("a b c", 1..=12);
    case.record_retry_rows().await;
    case.site.run(&case.insertion(&backlog, payload)).await;

    let relay = case.start_relay().await;

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&backlog);
    for message in case.broker.stored() {
        let is_whole = message.payload == format!("\"{}\"", payload(&message.id));
        assert!(is_whole, "{}: {} has another payload", case.table, message.id);
    }
    case.assert_order();
    case.assert_retry_rows_only_for(&[]).await;
}

async fn only_events_in_flight_overtake_a_refused_one(case: Case) {
    let backlog = events("a b", 1..=15);
    case.insert(&backlog).await;
    case.broker.stall_after(4);
    let relay = case.start_relay().await;
    let is_ordered_mode = case.kind.is_ordered_mode();
    case.until_in_flight(&case.broker, if is_ordered_mode { 1 } else { WINDOW }).await;
    let in_flight = case.broker.in_flight_ids();

    let mut refusal = Some(refused());
    case.broker.fail_if(move |_| refusal.take());
    case.broker.resume();

    case.until_pending(&[]).await;
    relay.drain().await;
    assert_eq!(case.broker.failed_ids(), in_flight[..1], "{}", case.table);
    case.assert_arrived_once(&backlog);
    case.assert_order_except(if is_ordered_mode { &[] } else { &in_flight[1..] });
}

async fn a_commit_behind_a_backlog_is_not_overtaken(case: Case) {
    let mut late = case.site.begin(&case.insertion(&events("late", 1..=2), str::to_owned)).await;
    case.insert(&events("a b c", 1..=14)).await;
    case.broker.stall_after(9);
    let relay = case.start_relay().await;
    case.until_in_flight(&case.broker, 1).await;

    // The relay has read past the place of these rows, and has not reached that of the key's last rows.
    late.run("COMMIT").await;
    case.insert(&events("late", 3..=14)).await;
    case.broker.resume();

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&events("a b c late", 1..=14));
    case.assert_order();
}
