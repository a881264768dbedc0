//! A destination or a relay fails or leaves in the middle of a backlog. No event is lost, and each key keeps its order.

use super::broker::{Broker, queue_full};
use super::case::{Case, PAST, events};

behaviours! { on [postgres, mysql, mariadb, sqlite]:
    an_outage_loses_nothing_and_needs_no_write_per_row for each_mode_and_sequence,
    an_outage_of_one_destination_does_not_stop_the_other for each_mode_and_sequence,
    a_full_queue_does_not_stop_the_other_routes for each_mode,
    a_successor_finishes_the_work_of_a_crashed_relay for each_mode_and_sequence,
    a_crash_during_a_takeover_keeps_the_order for kinds_that_keep_order,
    a_clean_handover_causes_no_duplicate for each_mode_and_sequence,
}

/// Returns the events that may go to the retry table in an outage that begins now. In ordered mode, the next event of
/// each key blocks the key from there. The default mode needs none.
fn blocking_events(case: &Case, broker: &Broker, keys: &str) -> Vec<String> {
    let confirmed = broker.stored_ids();
    let next = |key| events(key, 1..=10).into_iter().find(|id| !confirmed.contains(id));
    keys.split(' ').filter(|_| case.kind.is_ordered_mode()).filter_map(next).collect()
}

async fn an_outage_loses_nothing_and_needs_no_write_per_row(case: Case) {
    case.record_retry_rows().await;
    case.insert(&events("a b c", 1..=10)).await;
    case.broker.stall_after(5);
    let relay = case.start_relay().await;
    case.until_in_flight(&case.broker, 1).await;

    let waiting = blocking_events(&case, &case.broker, "a b c");
    case.broker.disconnect();
    case.insert(&events("a b c", 11..=12)).await;
    case.until("the relay has noticed the outage", async || case.broker.is_awaited()).await;
    case.broker.resume();

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_at_least_once(&events("a b c", 1..=12));
    case.assert_order();
    case.assert_retry_rows_only_for(&waiting).await;
}

async fn an_outage_of_one_destination_does_not_stop_the_other(mut case: Case) {
    let failing = Broker::new();
    case.second_broker = Some(failing.clone());
    case.record_retry_rows().await;
    // The failing destination has more events than the relay may hold.
    case.insert(&events("x a xx", 1..=11)).await;
    failing.stall_after(3);
    let relay = case.start_relay().await;
    case.until_in_flight(&failing, 1).await;

    let waiting = blocking_events(&case, &failing, "x xx");
    failing.disconnect();
    case.insert(&events("x a xx", 12..=13)).await;
    case.until_arrived(&events("a", 1..=13)).await;
    failing.resume();
    case.insert(&events("x a xx", 14..=14)).await;

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_at_least_once(&events("x a xx", 1..=14));
    case.assert_order();
    case.assert_retry_rows_only_for(&waiting).await;
}

async fn a_full_queue_does_not_stop_the_other_routes(case: Case) {
    // The keys that start with `x` have another event type, and so another route key.
    let keys: Vec<String> = (0..30).map(|number| format!("x{number}")).collect();
    let refused = events(&keys.join(" "), 1..=2);
    let healthy = events("a b", 1..=5);
    case.broker.fail_if(|message| message.id.starts_with('x').then(queue_full));
    case.insert(&refused).await;
    let relay = case.start_relay().await;
    case.until("an event is refused", async || !case.broker.failed_ids().is_empty()).await;

    case.insert(&healthy).await;

    case.until_pending(&refused).await;
    case.broker.fail_if(|_| None);
    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&[refused, healthy].concat());
    case.assert_order();
}

async fn crash_a_relay_after(case: &Case, confirms: usize) {
    case.broker.stall_after(confirms);
    let connections = case.site.connect(None).await;
    let crashing = case.start_relay_on(connections.clone(), "crashing").await;
    case.until_in_flight(&case.broker, 1).await;

    drop(crashing);
    // Closing waits for the transactions that the relay had begun.
    connections.close().await;
    case.broker.disconnect();
    case.broker.resume();
}

async fn a_successor_finishes_the_work_of_a_crashed_relay(case: Case) {
    case.insert(&events("a b c", 1..=11)).await;
    crash_a_relay_after(&case, 5).await;
    case.insert(&events("a b c", 12..=12)).await;
    expire_leases(&case).await;
    let successor = case.start_relay().await;

    case.until_pending(&[]).await;
    successor.drain().await;
    case.assert_arrived_at_least_once(&events("a b c", 1..=12));
    assert!(case.arrivals().len() > 36, "{}: the unconfirmed message must be published again", case.table);
    case.assert_order();
}

async fn a_crash_during_a_takeover_keeps_the_order(case: Case) {
    let backlog = events("a b c", 1..=16);
    case.insert(&backlog).await;
    for _ in 0..2 {
        crash_a_relay_after(&case, 2).await;
        expire_leases(&case).await;
    }

    let successor = case.start_relay().await;

    case.until_pending(&[]).await;
    successor.drain().await;
    case.assert_arrived_at_least_once(&backlog);
    case.assert_order();
}

async fn expire_leases(case: &Case) {
    let table = &case.outbox_table;
    case.site.run(&format!("UPDATE {table} SET locked_until = {PAST} WHERE status = 'SENDING'")).await;
    // SQLite has these tables only in some modes.
    for lease in ["consign_partition SET lease_until", "consign_relay SET seen_until"] {
        let expiry = case.site.attempt(&format!("UPDATE {lease} = {PAST} WHERE outbox = '{table}'")).await;
        assert!(expiry.as_ref().err().is_none_or(|error| error.contains("no such table")), "{expiry:?}");
    }
}

async fn a_clean_handover_causes_no_duplicate(case: Case) {
    case.insert(&events("a b c", 1..=12)).await;
    case.broker.stall_after(5);
    let leaving = case.start_relay().await;
    case.until_in_flight(&case.broker, 1).await;
    let successor = case.start_relay().await;

    leaving.request_shutdown();
    case.broker.resume();
    let before = leaving.drain().await;

    case.until_pending(&[]).await;
    let after = successor.drain().await;
    case.assert_arrived_once(&events("a b c", 1..=12));
    assert!(before.sent > 0 && after.sent > 0, "{}: both relays must publish", case.table);
    case.assert_order();
}
