//! The dashboard's overview: history, the causes of alerts, and the depth of other queues.

use super::push_policy::deploy;
use super::pushes::Handler;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::Client;

#[tokio::test(flavor = "multi_thread")]
async fn a_chinese_problem_has_a_link_and_the_error_and_its_payload_is_indented() {
    const PAYLOAD: &str = r#"{"z":1.10,"a":2}"#;
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.insert_event("e-1", "OrderPaid", PAYLOAD).await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD', last_error = 'too large'").await;
    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&dashboard).await;

    let overview = client.until("/?language=zh", "relay 已放弃发布这些事件").await;
    let event = client.get("/event?id=e-1").await.body.replace("&quot;", "\"");

    let card = overview.split_once("notice problem").unwrap().1;
    let (shown, folded) = card.split_once("<details").unwrap();
    assert_contains(shown, &["<a href=\"/dead\">查看死信</a>", "too large"]);
    assert!(!shown.contains("consign ") && folded.contains("consign dead list"), "{card}");
    assert_contains(&event, &["{\n  \"z\": 1.10,\n  \"a\": 2\n}", PAYLOAD]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SQLite (--full)"]
async fn the_english_cause_of_an_event_without_a_route_is_folded_on_the_chinese_page() {
    const CAUSE: &str = "no route matches event type";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.replace_in_config("event_type = \"*\"", "event_type = 'OrderPaid'");
    deployment.insert_event("e-1", "OrderShipped", "{}").await;
    let program = Child::monitored("run", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for (language, is_shown) in [("en", true), ("zh", false)] {
        let overview = client.until(&format!("/?language={language}"), CAUSE).await;

        let card = overview.split("notice problem").find(|card| card.contains(CAUSE)).unwrap();
        assert_eq!(card.split_once("<details").unwrap().0.contains(CAUSE), is_shown, "{card}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs SQLite (--full)"]
async fn the_cards_of_a_worker_have_the_rates_of_its_history() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &Handler::start().await, "", "");
    // 42 pushes a second, from a minute ago until the test has ended.
    deployment
        .run(&format!(
            "{} INSERT INTO consign_history SELECT 10000000, began % 3600000000, began, 420, 0, 0, 0, 420, 0, 0, 0, 0, NULL, NULL
             FROM (SELECT (unixepoch() / 10 - 6 + n) * 10000000 AS began FROM numbers)",
            numbers_table(60)
        ))
        .await;

    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);

    let live = Client::of(&dashboard).await.until("/live", r#""figure 1 app 0":"42""#).await;
    assert_contains(&live, &[r#""figure 1 app 1":"0""#, r#""figure 2 app 0":"42""#]);
}

#[tokio::test(flavor = "multi_thread")]
async fn history_adds_up_ended_processes_without_a_dashboard_and_a_queue_of_dead_letters_is_an_alert() {
    const RECORDED: &str =
        "SELECT SUM(published + applied + dead) FROM consign_history WHERE step_micros = 10000000";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let to_queue = "attempts_max = 2\ndead_letter = { destination = 'main', key = 'dead.points' }\n";
    deployment.copy_config("consign.toml", |text| text.replace("attempts_max = 2\n", to_queue));
    let processes = ["relay", "consume"].map(|command| Child::start(command, &deployment.config, &[]));
    // Only a later success makes it a dead letter.
    deployment.insert_event_of(3, "e-3", "OrderPaid", "{}").await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;
    deployment.insert_payment("e-1", 1, 7, 5).await;
    deployment.insert_payment("e-2", 2, 7, 5).await;
    deployment.until(WAIT_LIMIT, RECORDED, 3 + 2 + 1).await;
    for process in processes {
        drain(process).await;
    }
    deployment.append_config(LISTEN);

    let dashboard = Child::start("dashboard", &deployment.config, &[]);

    let client = Client::of(&dashboard).await;
    for range in ["1h", "6h", "7d", "%3Cunknown%3E"] {
        let live = client.until(&format!("/live?range={range}"), r#""total published":"3""#).await;
        assert_contains(
            &live,
            &[r#""total applied":"2""#, r#""total dead":"1""#, r#""total publish_failed":"0""#],
        );
    }
    let page = client.until("/", "points-award · 1 dead letter in queue dead").await;
    assert!(!page.contains("dead letters in queue audit"), "this queue also has ordinary messages: {page}");
    client.until("/flow", r#"depth main audit">4<"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_history_table_the_overview_asks_for_a_migration_and_still_shows_causes() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(LISTEN);
    deployment.insert_payment("e-1", 1, 7, 5).await;
    deployment
        .run("DROP TABLE consign_history; UPDATE outbox_event SET status = 'DEAD', last_error = 'too large'")
        .await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    let client = Client::of(&program).await;

    deployment.insert_payment("e-2", 2, 7, 5).await;

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    for (path, text) in
        [("/", "run <code>consign migrate</code>"), ("/", "cause\">too large<"), ("/readyz", "ready\n")]
    {
        client.until(path, text).await;
    }
    drain(program).await;
}
