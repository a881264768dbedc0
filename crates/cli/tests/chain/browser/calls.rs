//! The pages of tasks and of HTTP calls whose outcome an operator must decide.

use serde_json::json;

use super::driver::Browser;
use super::{confirm_with_note, open_dashboard, type_into};
use crate::harness::child::drain;
use crate::harness::events::numbers_table;
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};
use crate::operations::effects::{provider, request};
use crate::operations::pushes::Handler;
use crate::operations::tasks::{IDEMPOTENCY_KEY, deploy_dead_task};

const ACTIONS: &str = "[...document.querySelectorAll('main [name=action]')].map(it => it.value)";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium (--full)"]
async fn tasks_and_calls_show_their_own_keys_and_decisions() {
    let browser = Browser::start().await;
    settle_a_task(&browser).await;

    let deployment = Deployment::on_sqlite_and_embedded().await;
    let stub = provider(&deployment).await;
    deployment.replace_in_config("outcome = 'rejected'", "outcome = 'confirmed'");
    request(&deployment, "blind", 1, &["drop"]).await;
    request(&deployment, "blind", 2, &["drop"]).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    deployment.until_status(WAIT_LIMIT, "DEAD", 2).await;
    drain(relay).await;
    let received = consign_stub::Message { head: stub.requests(1).1, body: String::new() };
    let (_dashboard, home) = open_dashboard(&browser, &deployment).await;

    discard_and_decline_a_call(&browser, &home, received.header("idempotency-key")).await;
    explain_a_call_that_is_retried(&browser, &deployment, &home).await;
    page_through_the_calls(&browser, &deployment, &home).await;
}

async fn settle_a_task(browser: &Browser) {
    let handler = Handler::start().await;
    let deployment = deploy_dead_task(Database::Sqlite, &handler).await;
    let (_dashboard, home) = open_dashboard(browser, &deployment).await;

    browser.open(&format!("{home}/search?q={IDEMPOTENCY_KEY}")).await;
    browser.shows(&format!("at the provider: {IDEMPOTENCY_KEY}")).await;
    assert_eq!(browser.until(ACTIONS).await, json!(["done", "requeue", "discard"]));
    browser.photograph("task").await;
    confirm_with_note(browser, "done", "charge · Due · sale:1").await;
    browser.shows("an operator marked the task as done").await;
    assert_eq!(deployment.lines("SELECT business_key FROM consumed_operation").await, ["sale:1"]);

    deployment.insert_event_of(2, "follower", "Sold", "{}").await;
    browser.open(&format!("{home}/search?q=2&language=zh")).await;
    browser.shows("invoice 死信").await;
    browser.shows("等待 invoice").await;
    deployment.run("DELETE FROM outbox_event WHERE event_id = 'follower'").await;
    browser.open(&format!("{home}/event?id=invoice&language=en")).await;
    confirm_with_note(browser, "discard", "Discard 1 dead letter?").await;
    browser.shows("Finished").await;
    browser.open(&format!("{home}/search?q=sale:2")).await;
    browser.shows("the event was discarded").await;

    deployment.insert_event_of(3, "waiting", "Sold", "{}").await;
    browser.open(&format!("{home}/search?q=sale:3")).await;
    browser.shows("Open the waiting events").await;
    assert_eq!(browser.until("[document.querySelector('tbody .bad')]").await, json!([null]));
}

async fn discard_and_decline_a_call(browser: &Browser, home: &str, key: &str) {
    browser.open(&format!("{home}/event?id=e-1")).await;
    type_into(browser, "[name=reference]", " ").await;
    browser.click("[value=done]").await;
    browser.until("document.activeElement.matches('[name=reference]:invalid')").await;

    confirm_with_note(browser, "discard", "Calls that may have been executed: 1").await;
    browser.shows("Finished").await;

    browser.open(&format!("{home}/event?id=e-1")).await;
    browser.shows(&format!("at the provider: {key}")).await;
    assert_eq!(browser.until(ACTIONS).await, json!(["done", "declined"]));
    confirm_with_note(browser, "declined", &format!("e-1 · blind · idempotency key {key}")).await;
    browser.shows("the provider declined the call").await;

    browser.open(&format!("{home}/effects")).await;
    browser.shows("declined · recorded by an operator").await;
    browser.open(&format!("{home}/audit")).await;
    browser.shows("event_decline").await;
}

async fn explain_a_call_that_is_retried(browser: &Browser, deployment: &Deployment, home: &str) {
    deployment.run("UPDATE outbox_event SET status = 'NEW' WHERE event_id = 'e-2'").await;
    browser.open(&format!("{home}/effects")).await;

    browser.click("td:last-child a").await;

    browser.shows("The relay is still trying").await;
}

async fn page_through_the_calls(browser: &Browser, deployment: &Deployment, home: &str) {
    deployment
        .run(&format!(
            "{} INSERT INTO consign_effect_doubt (event_id, outbox, destination, token, doubtful_since, quiet_since)
             SELECT 'x-' || n, 'outbox_event', 'blind', 't', {{long_ago}}, {{long_ago}} FROM numbers",
            numbers_table(52)
        ))
        .await;
    browser.open(&format!("{home}/effects")).await;
    browser.shows("Calls in all: 53").await;

    browser.click("[rel=next]").await;

    browser
        .until("document.querySelector('tbody').rows.length == 3 && !document.querySelector('[rel=next]')")
        .await;
}
