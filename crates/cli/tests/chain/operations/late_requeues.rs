//! A requeue that could overwrite a later event of its aggregate needs `--allow out-of-order`.

use super::blockers::{CHANGES, DEAD, ROUTE, dead_letter_first, deploy_with_followers};
use super::push_policy::deploy;
use super::pushes::Handler;
use crate::harness::command::{run_command, run_with_variables};
use crate::harness::{Broker, Deployment, WAIT_LIMIT};
use crate::web::Client;

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_another_consumer_of_its_queue_has_overtaken_is_refused() {
    const COMMAND: &str = "consign dead requeue --allow out-of-order delivery:1";
    let (deployment, program) = deploy_with_followers().await;
    let config = &deployment.config;
    dead_letter_first(&deployment).await;
    run_command(&["skip", "--consumer", "Opened", "--message", "first", "--reason", "T-1"], config)
        .assert_success();
    deployment.until(WAIT_LIMIT, CHANGES, 2).await;

    run_command(&["dead", "requeue", "delivery:1"], config).assert_stderr(1, &["the later event", COMMAND]);
    let client = Client::of(&program).await.on_a_page();
    let task = client.post("/dead", "action=requeue&note=T-1&count=1&id=delivery:1").await;
    client.until(task.header("location"), "--allow out-of-order").await;
    assert_eq!(deployment.number(DEAD).await, 1);

    let separate = deployment.copy_config("separate.toml", |text| text.replace(ROUTE, ""));
    run_command(&["dead", "requeue", "delivery:1"], &separate)
        .assert_stderr(1, &["has not held back", COMMAND]);

    let unordered = deployment.copy_config("unordered.toml", |text| {
        text.replace("attempts_max = 2", "attempts_max = 2\nordered = false")
    });
    run_command(&["dead", "requeue", "delivery:1"], &unordered).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_event_is_refused_only_if_a_later_one_was_sent_to_its_destination() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    let other = format!(
        "events = ['Mail']\n[[consumer]]\nname = 'other'\nevents = ['Text']\npush_to = '{}'",
        handler.url
    );
    deploy(&deployment, &handler, "", &other);
    for (aggregate, id, event_type) in [
        (1, "dead-allowed", "Mail"),
        (1, "later", "Mail"),
        (2, "dead-competing", "Mail"),
        (2, "later-too", "Mail"),
        (3, "dead-elsewhere", "Mail"),
        (3, "text", "Text"),
        (4, "earlier", "Mail"),
        (4, "dead-last", "Mail"),
        (5, "dead-scheduled", "Mail"),
        (5, "due-earlier", "Mail"),
    ] {
        deployment.insert_event_of(aggregate, id, event_type, "{}").await;
    }
    // The events of one transaction have equal times, so only their sequence shows their order.
    deployment
        .run(
            "UPDATE outbox_event SET status = CASE WHEN event_id LIKE 'dead-%' THEN 'DEAD' ELSE 'SENT' END;
             UPDATE outbox_event SET created_at = {now}, available_at = {now};
             UPDATE outbox_event SET consign_delay = 86400000000 WHERE event_id = 'dead-scheduled'",
        )
        .await;

    run_command(&["dead", "requeue", "--all", "--yes"], config).assert_stderr(
        1,
        &["the later event \"later\" of its aggregate was sent", "--allow out-of-order outbox:dead-allowed"],
    );

    let dead =
        deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD' ORDER BY event_id").await;
    assert_eq!(dead, ["dead-allowed", "dead-competing"]);
    run_command(&["dead", "requeue", "--allow", "out-of-order", "outbox:dead-allowed"], config)
        .assert_success();
    run_with_variables(
        &["dead", "requeue", "dead-competing"],
        config,
        &[("CONSIGN__RELAY__MODE", "competing")],
    )
    .assert_success();
}
