//! What a page shows after an action, without a reload by the user.

use serde_json::json;

use super::driver::Browser;
use super::open_dashboard;
use crate::harness::child::drain;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium (--full)"]
async fn a_page_follows_its_action_to_the_outcome() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let run = Child::start("run", &deployment.config, &[]);
    deployment.dead_letter_orders(43..=44).await;
    // In the aggregate of the dead letter, this event would wait behind it.
    deployment.insert_event_of(143, "other", "OrderPaid", r#"{"orderId":43,"userId":7,"amount":5}"#).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 5).await;
    drain(run).await;

    let browser = Browser::start().await;
    let (_dashboard, home) = open_dashboard(&browser, &deployment).await;

    let _run = replay_a_lost_event(&browser, &deployment, &home).await;
    requeue_into_a_conflict(&browser, &home).await;
    reprocess_a_failing_message(&browser, &deployment).await;
    requeue_a_failing_message(&browser, &home).await;
}

/// Returns the process that has delivered the event.
async fn replay_a_lost_event(browser: &Browser, deployment: &Deployment, home: &str) -> Child {
    deployment.insert_payment("lost", 50, 7, 1).await;
    deployment.run("UPDATE outbox_event SET status = 'SENT'").await;
    browser.open(&format!("{home}/event?id=lost")).await;
    browser.shows("Not done").await;

    browser.click("[value=replay]").await;

    browser.shows("In progress").await;
    let leftovers =
        "[document.body.innerText.includes('Not done'), document.querySelector('[value=replay]')]";
    assert_eq!(browser.until(leftovers).await, json!([false, null]));
    let run = Child::start("run", &deployment.config, &[]);
    browser.shows("Done, applied by points-award").await;
    run
}

async fn requeue_into_a_conflict(browser: &Browser, home: &str) {
    browser.open(&format!("{home}/delivery/1")).await;

    browser.click("[value=requeue]").await;

    browser.shows("not all are known to be applied").await;
    browser.shows("points-award: conflict").await;
    browser.click("main td a[href*='conflict/']").await;
}

async fn reprocess_a_failing_message(browser: &Browser, deployment: &Deployment) {
    browser.click("[name=note]").await;
    browser.press("T-1").await;
    browser.click("[value=reprocess]").await;
    browser.shows("Reprocess 1 message?").await;
    // A dead letter keeps its place in its aggregate with a parked row.
    let waiting = "SELECT COUNT(*) FROM consign_parked_delivery WHERE reason <> 'DEAD'";
    assert_eq!(deployment.number(waiting).await, 0);

    browser.click("[value=reprocess]").await;

    browser.shows("changed 0 rows").await;
    browser.open(browser.until("location.origin + location.pathname").await.as_str().unwrap()).await;
    assert_eq!(browser.until("[document.querySelector('[value=keep]')]").await, json!([null]));
    browser.call("/back", json!({})).await;
    deployment.run("INSERT INTO points_account VALUES (55, 0)").await;
    browser.until("document.querySelector('.notice .good')?.innerText.includes('reprocessed')").await;
    assert_eq!(deployment.points(55).await, 10);
    deployment.run("DELETE FROM points_account WHERE user_id = 55").await;
}

async fn requeue_a_failing_message(browser: &Browser, home: &str) {
    browser.open(&format!("{home}/delivery/2")).await;

    browser.click("[value=requeue]").await;

    browser.shows("changed 0 rows").await;
    assert_eq!(browser.until("[document.querySelector('main .good')]").await, json!([null]));
}
