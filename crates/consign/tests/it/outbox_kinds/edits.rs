//! The application or an operator changes a row that is not sent yet, or reuses the id of one that is.

use super::broker::refused;
use super::case::{Case, FUTURE, PAST, events, ids};
use super::kind::Mode;

behaviours! { on [postgres, mysql, mariadb, sqlite]:
    an_edit_in_flight_loses_no_event for each_mode,
    a_reused_id_is_a_new_event for each_mode,
    a_retry_publishes_the_corrected_row for modes_that_keep_rows,
    a_scheduled_row_can_be_postponed_cancelled_or_made_due for modes_that_keep_rows,
}

fn payloads(case: &Case, id: &str) -> Vec<String> {
    case.broker
        .stored()
        .into_iter()
        .filter(|message| message.id == id)
        .map(|message| message.payload)
        .collect()
}

async fn an_edit_in_flight_loses_no_event(case: Case) {
    case.insert(&ids("a-1")).await;
    case.broker.stall_after(0);
    let relay = case.start_relay().await;
    case.until_in_flight(&case.broker, 1).await;

    case.update("a-1", r#"payload = '"edited"'"#).await;
    case.broker.resume();

    case.until_pending(&[]).await;
    relay.drain().await;
    // A claimed row is SENDING, which tells the application that its edit comes too late. A leader leaves no such trace.
    let is_claimed =
        matches!(case.kind.mode, Mode::Competing | Mode::Ordered) || case.kind.lacks_order_index();
    let expected = if is_claimed { r#""original""# } else { r#""original" "edited""# };
    assert_eq!(payloads(&case, "a-1").join(" "), expected, "{}", case.table);
}

async fn a_reused_id_is_a_new_event(case: Case) {
    case.insert(&ids("a-1")).await;
    let relay = case.start_relay().await;
    case.until_pending(&[]).await;

    case.site.run(&format!("DELETE FROM {}", case.table)).await;
    case.insert(&ids("a-1")).await;

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&ids("a-1 a-1"));
}

async fn a_retry_publishes_the_corrected_row(case: Case) {
    case.broker
        .fail_if(|message| (message.id == "a-1" && message.payload.contains("original")).then(refused));
    case.insert(&events("a b", 1..=2)).await;
    let relay = case.start_relay().await;
    case.until("the event was retried", async || case.broker.failed_ids().len() >= 2).await;

    case.update("a-1", r#"payload = '"corrected"'"#).await;

    case.until_pending(&[]).await;
    relay.drain().await;
    assert_eq!(payloads(&case, "a-1"), [r#""corrected""#], "{}", case.table);
    case.assert_arrived_once(&events("a b", 1..=2));
    if case.kind.is_ordered_mode() {
        case.assert_order();
    }
}

async fn a_scheduled_row_can_be_postponed_cancelled_or_made_due(case: Case) {
    case.insert(&ids("postponed-1 cancelled-1 advanced-1 b-1")).await;
    case.site
        .run(&format!("UPDATE {} SET available_at = {FUTURE} WHERE event_id <> 'b-1'", case.table))
        .await;
    let relay = case.start_relay().await;
    case.until_pending(&ids("postponed-1 cancelled-1 advanced-1")).await;

    case.update("postponed-1", "available_at = '2037-06-01 00:00:00'").await;
    case.site.run(&format!("DELETE FROM {} WHERE event_id = 'cancelled-1'", case.table)).await;
    if case.kind.is_source_table() {
        // Any copy of a scheduled row becomes due, as it would at the row's original time.
        case.site.run(&format!("UPDATE {} SET available_at = {PAST}", case.outbox_table)).await;
    }
    case.update("advanced-1", &format!("available_at = {PAST}")).await;

    case.until_pending(&ids("postponed-1")).await;
    case.insert(&ids("b-2")).await;
    case.until_pending(&ids("postponed-1")).await;
    relay.drain().await;
    case.assert_arrived_once(&ids("advanced-1 b-1 b-2"));
}
