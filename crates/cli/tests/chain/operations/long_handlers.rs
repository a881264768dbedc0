//! `concurrency` also limits the handlers that outlast the timeout of their push.

use super::direct_pushes::pushing as pushing_directly;
use super::pushes::{Handler, SENT_PUSHES, pushing as pushing_from_queue};
use crate::harness::child::drain;
use crate::harness::command::{run_command, until_problem};
use crate::harness::{Child, Database, Deployment, WAIT_LIMIT};

/// A shutdown that waited for a kept slot would exceed the tests' limit.
const SHORT_TIMEOUT: [(&str, &str); 2] =
    [("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "3"), ("CONSIGN__RELAY__DRAIN_SECONDS", "300")];
const TIMED_OUT: &str = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%after the timeout%'";
const SENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";

fn hanging_pushes(handler: &Handler) -> usize {
    handler.bodies(204).iter().filter(|body| body.starts_with(br#"["hang"#)).count()
}

/// `sent` counts the pushes that are SENT.
async fn hanging_handlers_keep_their_slots(deployment: Deployment, handler: &Handler, sent: &str) {
    let _program = Child::start("run", &deployment.config, &SHORT_TIMEOUT);
    deployment.insert_event("first", "Billed", "[0]").await;
    deployment.until(WAIT_LIMIT, sent, 1).await;
    for number in 0..5 {
        deployment.insert_event(&format!("mail-{number}"), "Mail", r#"["hang"]"#).await;
    }
    deployment.until(WAIT_LIMIT, TIMED_OUT, 2).await;

    deployment.insert_event("bill", "Billed", "[1]").await;
    deployment.until(WAIT_LIMIT, sent, 2).await;
    assert_eq!(hanging_pushes(handler), 2);
    until_problem(&deployment.config, "push-marker-locked").await;

    handler.fix();
    deployment.until(WAIT_LIMIT, sent, 7).await;
    assert_eq!(hanging_pushes(handler), 5, "a late answer needs no second push");
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_handlers_keep_their_slots_and_another_type_gets_the_last_one() {
    let handler = Handler::start().await;
    hanging_handlers_keep_their_slots(pushing_directly(&handler, "concurrency = 3"), &handler, SENT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pushes_from_a_queue_keep_their_slots_too() {
    let handler = Handler::start().await;
    let deployment = pushing_from_queue(Database::Sqlite, &handler, "concurrency = 3").await;
    hanging_handlers_keep_their_slots(deployment, &handler, SENT_PUSHES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_outboxes_of_a_process_share_the_kept_slots_and_a_shutdown_does_not_wait_for_them() {
    let handler = Handler::start().await;
    let outboxes = "[[outbox]]\ntable = 'outbox_event'\n[[outbox]]\nname = 'other'\ntable = 'other_event'";
    let deployment = pushing_directly(&handler, &format!("concurrency = 2\n{outboxes}"));
    let insert_other = async |event_type: &str, payload: &str| {
        let values = format!("'other-{event_type}', '{event_type}', '{payload}'");
        deployment
            .run(&format!("INSERT INTO other_event (event_id, event_type, payload) VALUES ({values})"))
            .await;
    };
    let program = Child::start("run", &deployment.config, &SHORT_TIMEOUT);
    deployment.insert_event("first", "Billed", "[0]").await;
    deployment.until(WAIT_LIMIT, SENT, 1).await;
    deployment.insert_event("mail", "Mail", r#"["hang"]"#).await;
    deployment.until(WAIT_LIMIT, TIMED_OUT, 1).await;

    insert_other("Mail", r#"["hang"]"#).await;
    let refused = "SELECT COUNT(*) FROM other_event WHERE last_error LIKE '%all of its concurrency%'";
    deployment.until(WAIT_LIMIT, refused, 1).await;
    insert_other("Billed", "[1]").await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM other_event WHERE status = 'SENT'", 1).await;

    assert_eq!(hanging_pushes(&handler), 1);
    drain(program).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_that_has_only_just_outlasted_the_timeout_is_no_problem() {
    let handler = Handler::start().await;
    let deployment = pushing_directly(&handler, "");
    deployment.insert_event("mail", "Mail", r#"["hang"]"#).await;
    // With this timeout, the relay looks at the event again after 15 seconds.
    let timeout = [("CONSIGN__RELAY__PUBLISH_DEADLINE_SECONDS", "15")];
    let program = Child::start("run", &deployment.config, &timeout);
    deployment.until(WAIT_LIMIT, TIMED_OUT, 1).await;
    drain(program).await;

    let status = run_command(&["status", "--json"], &deployment.config).json();

    let problems = status["runtime_problems"].as_array().unwrap();
    let codes: Vec<_> = problems.iter().map(|problem| problem["code"].as_str().unwrap()).collect();
    assert!(!codes.contains(&"events-failing") && !codes.contains(&"push-marker-locked"), "{codes:?}");
}
