//! The words for events that were not applied, selections across causes, and the ends of lists.

use serde_json::json;

use super::driver::Browser;
use super::{confirm, confirm_with_note, open_dashboard, type_into};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium (--full)"]
async fn only_applied_events_look_applied_and_every_list_can_be_acted_on() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let command = |arguments: &[&str]| run_command(arguments, &deployment.config).assert_success();
    let run = Child::start("run", &deployment.config, &[]);
    deployment.dead_letter_orders(70..=71).await;
    for (id, amount) in [("ten", 10), ("again", 10), ("hundreds", 200), ("thousands", 3000)] {
        deployment.insert_payment(id, 80, 7, amount).await;
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'", 0).await;
    }
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;
    let browser = Browser::start().await;
    let (_dashboard, home) = open_dashboard(&browser, &deployment).await;

    browser.open(&format!("{home}/search?q=order:80:paid")).await;
    browser.shows("a duplicate of ten").await;
    command(&["conflicts", "resolve", "1", "--reprocess", "--note", "T-1"]);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 210).await;
    drain(run).await;

    keep_after_a_reprocessing(&browser, &home).await;
    discard_two_causes(&browser, &deployment, &home).await;
    command(&["reconcile", "--grace", "0s"]);
    browser.open(&format!("{home}/reconcile")).await;
    browser.shows("Expected keys that need no record: 2").await;

    pause_from_an_older_page(&browser, &deployment, &home).await;
    select_across_causes(&browser, &deployment, &home).await;
}

async fn keep_after_a_reprocessing(browser: &Browser, home: &str) {
    for page in ["conflicts", "conflict/2"] {
        browser.open(&format!("{home}/{page}")).await;
        browser.until("/amount=10\\s+and then .*amount=200/.test(document.body.innerText)").await;
    }

    confirm(browser, "keep", "order:80:paid · user_id=7, amount=3000").await;

    browser.shows("not applied: the earlier message was kept").await;
    browser.open(&format!("{home}/events?status=SENT&key=80")).await;
    browser
        .until("document.querySelector('tbody .doubtful').innerText.includes('earlier message was kept')")
        .await;
}

async fn discard_two_causes(browser: &Browser, deployment: &Deployment, home: &str) {
    deployment.run("UPDATE consign_dead_delivery SET reason = REPLACE(reason, 'statement 1', 'statement 2') WHERE id = 2").await;
    browser.open(&format!("{home}/dead?type=OrderPaid")).await;
    browser.shows("--type OrderPaid").await;
    assert_eq!(browser.until("document.querySelectorAll('.letters').length").await, 2);

    browser.click("[name=all]").await;
    confirm_with_note(browser, "discard", "Discard 2 dead letters?").await;
    browser.shows("Finished").await;

    browser.open(&format!("{home}/search?q=70")).await;
    browser
        .until("document.querySelector('tbody .doubtful').innerText.includes('not applied: discarded')")
        .await;
    browser.open(&format!("{home}/audit?text=delivery:2")).await;
    browser.shows("dead delivery 2:").await;
}

async fn pause_from_an_older_page(browser: &Browser, deployment: &Deployment, home: &str) {
    const FORM: &str = "form[action$='consumer=points-award']";
    browser.open(&format!("{home}/flow")).await;
    run_command(&["pause", "--consumer", "points-award"], &deployment.config).assert_success();

    type_into(browser, &format!("{FORM} [name=note]"), "second operator").await;
    browser.click(&format!("{FORM} [value=pause]")).await;

    browser.shows("was already paused").await;
    assert_eq!(deployment.audit_log().await.pop().unwrap().2, "second operator");

    // The page reloads while a pause is new. Two of its polls show that a reload was due in between.
    deployment.run("UPDATE consign_pause SET paused_at = '2037-01-01 00:00:00.000000'").await;
    browser.open(&format!("{home}/flow")).await;
    browser.until("(document.querySelector('[data-reload]') != null) && (document.querySelector('[name=note]').value = 'draft', true)").await;
    browser
        .until("performance.getEntriesByType('resource').filter(it => it.name.includes('/live')).length >= 2")
        .await;
    assert_eq!(browser.until("document.querySelector('[name=note]').value").await, "draft");
}

async fn select_across_causes(browser: &Browser, deployment: &Deployment, home: &str) {
    deployment.run("DELETE FROM outbox_event; DELETE FROM consumed_operation").await;
    deployment.insert_history(60).await;

    deployment.run("DELETE FROM consumed_operation").await;
    run_command(&["reconcile", "--grace", "0s"], &deployment.config).assert_stdout(3, &[]);
    browser.open(&format!("{home}/reconcile?check=points-award")).await;
    browser.click("[rel=next]").await;
    browser.until("location.search.includes('from=50') && !document.querySelector('[rel=next]')").await;

    deployment
        .run(
            "UPDATE outbox_event SET status = 'DEAD', last_error = 'no customer ' || char(64 + aggregate_id)",
        )
        .await;
    browser.open(&format!("{home}/dead?error=customer")).await;
    browser.click("[name=all]").await;
    browser.click(".letters [name=id]").await;
    assert_eq!(browser.until("[document.querySelector('[name=all]').checked]").await, json!([false]));
    type_into(browser, "[name=note]", "T-3").await;
    browser.click("[value=requeue]").await;
    browser.shows("Requeue 59 dead letters?").await;
}
