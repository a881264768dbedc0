//! What `trace` and `reconcile` say about the markers that the client packages write.

use super::pushes::{Handler, SENT_PUSHES, pushing};
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_trace};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

const RECONCILE: [&str; 5] = ["reconcile", "--check", "billing", "--grace", "0s"];

/// Makes the markers with this consumer name provisional, and checks that no command shows `keys` as applied.
async fn assert_partly_applied(deployment: &Deployment, name: &str, keys: &[&str]) {
    let update =
        format!("UPDATE consumed_operation SET fingerprint = 'partial:0f' WHERE consumer_name = '{name}'");
    deployment.run(&update).await;

    for key in keys {
        let traced = run_trace(&[key], &deployment.config);
        traced.assert_stdout(3, &["was partly applied"]);
        assert!(!traced.mentions("was applied"), "{}", traced.stdout);
    }
    run_command(&RECONCILE, &deployment.config).assert_stdout(3, &["different", "was partly applied"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_marker_of_a_push_handler_is_traced_by_its_key_and_may_be_partial() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    let config = &deployment.config;
    deployment.insert_event("e-1", "Billed", "{}").await;
    let program = Child::start("run", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    drain(program).await;
    let effects_proved = || {
        let facts = run_trace(&["e-1"], config).json()["facts"].take();
        facts
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["handoff"] == "effect" && it["evidence"] == "proved")
            .count()
    };
    assert_eq!(effects_proved(), 0, "a 2xx answer is no proof");
    let mark = |key: &str| {
        let select = format!("'billing:pushed', {key}, event_id");
        let select = SENT_PUSHES.replace("COUNT(*)", &select);
        format!("INSERT INTO consumed_operation (consumer_name, business_key, event_id) {select}")
    };
    deployment.run(&mark("'sale:1'")).await;

    assert_eq!(effects_proved(), 1);
    let parts = ["billing:pushed", "sale:1 was applied by the push", "Billed"];
    run_trace(&["sale:1"], config).assert_stdout(0, &parts);
    run_command(&RECONCILE, config).assert_success();

    // A handler without a business key deduplicates by the id of the push.
    deployment.run(&mark("event_id")).await;
    assert_eq!(effects_proved(), 1);
    assert_partly_applied(&deployment, "billing:pushed", &["sale:1", "e-1"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provisional_marker_of_an_external_consumer_is_not_applied() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment
        .append_config("[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'audit'\nexternal = true");
    deployment.insert_event("e-1", "Billed", "{}").await;
    deployment
        .run(
            "UPDATE outbox_event SET status = 'SENT';
             INSERT INTO consumed_operation (consumer_name, business_key, event_id)
             VALUES ('billing', 'e-1', 'e-1')",
        )
        .await;
    run_command(&RECONCILE, &deployment.config).assert_success();

    assert_partly_applied(&deployment, "billing", &["e-1"]).await;

    deployment.run("DELETE FROM outbox_event").await;
    run_trace(&["e-1"], &deployment.config).assert_stdout(3, &["was partly applied"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_with_its_own_table_is_traced_in_that_table() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(
        "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'audit'\nexternal = true\n\
         applied = { table = 'done', key = '{id}' }",
    );
    deployment.insert_event("e-1", "Billed", "{}").await;
    deployment.run("UPDATE outbox_event SET status = 'SENT'").await;

    let traced = run_trace(&["e-1"], &deployment.config);

    traced.assert_stdout(3, &["cannot read the consumer's records"]);
    assert!(!traced.mentions("\"missing\""), "{}", traced.stdout);

    let trace = || run_command(&["trace", "e-1"], &deployment.config).unwrapped();
    deployment.run("CREATE TABLE done (id TEXT PRIMARY KEY); INSERT INTO done VALUES ('e-2')").await;
    trace().assert_stdout(3, &["not done", "done has no row for the event", "is not in the queue"]);

    deployment.run("INSERT INTO done VALUES ('e-1')").await;
    trace().assert_stdout(0, &["done, applied by billing"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_that_the_services_own_loop_has_applied_need_no_push_and_no_event() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id, comparison_version)
             VALUES ('billing', 'e-1', 'e-1', NULL), ('billing:pushed', 'e-1', 'e-1', 0),
                 ('billing', 'once:1', NULL, NULL), ('billing:pushed', 'once:1', NULL, 0)",
        )
        .await;
    deployment.insert_event("e-1", "Billed", "{}").await;
    deployment.redate_markers().await;

    run_command(&["run", "--until-idle"], &deployment.config).assert_success();

    assert_eq!(handler.exchanges().len(), 0);
    run_trace(&["e-1"], &deployment.config).assert_stdout(0, &["e-1 was applied by this event"]);
    run_command(&RECONCILE, &deployment.config).assert_success();
}
