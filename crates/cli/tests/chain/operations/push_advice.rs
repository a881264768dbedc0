//! What `status`, `retry` and `dead` say about failed and dead pushes. The tests write the rows that a relay would leave.

use consign_operations::tasks::UNKNOWN_OUTCOME;

use super::push_policy::deploy;
use super::pushes::Handler;
use crate::harness::command::{run_command, run_json, until_listed};
use crate::harness::{Broker, Deployment, assert_contains};

/// Writes the events `first` and `follower` of one aggregate, and `other` of another.
async fn deploy_events(handler: &Handler) -> Deployment {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, handler, "mode = 'ordered'", "");
    for (aggregate, id, event_type) in [(1, "first", "Mail"), (1, "follower", "Note"), (2, "other", "Mail")] {
        deployment.insert_event_of(aggregate, id, event_type, "{}").await;
    }
    deployment
}

async fn postpone(deployment: &Deployment, id: &str, error: &str) {
    let change = "available_at = '2099-01-01 00:00:00.000000', consign_delay = 0, attempts = 1, last_outcome = 'retry'";
    deployment
        .run(&format!("UPDATE outbox_event SET {change}, last_error = '{error}' WHERE event_id = '{id}'"))
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_is_not_blamed_and_a_single_failing_push_gets_its_own_retry() {
    const FAILED: &str = "the handler failed with status 500";
    let handler = Handler::start().await;
    let deployment = deploy_events(&handler).await;
    let config = &deployment.config;
    postpone(&deployment, "first", FAILED).await;
    // The follower was claimed with the first event when its relay crashed, and has been postponed behind it since.
    postpone(&deployment, "follower", "the lease expired before the result of the attempt was recorded")
        .await;
    deployment.run("UPDATE outbox_event SET locked_until = available_at WHERE event_id = 'follower'").await;

    let problems = run_json(&["status"], config, 0)["runtime_problems"].to_string();
    assert_contains(&problems, &["`consign retry outbox:first`"]);
    assert!(!problems.contains("Note") && !problems.contains("lease expired"), "{problems}");

    postpone(&deployment, "other", FAILED).await;
    let problem = until_listed(config, "events-failing").await;
    assert_contains(problem["fix"].as_str().unwrap(), &["`consign retry --consumer app`, which also ends"]);
    run_command(&["retry", "--consumer", "app"], config).assert_stdout(
        0,
        &[
            "outbox:first: retried: it is due now",
            "outbox:follower: retried: it still waits behind the earlier event \"first\"",
        ],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_task_with_an_unknown_outcome_is_not_offered_for_a_requeue_and_keeps_its_key() {
    assert_contains(include_str!("../../../../../clients/node/src/runner.ts"), &[UNKNOWN_OUTCOME]);
    assert_contains(
        include_str!("../../../../../clients/python/src/consign_outbox/_limited.py"),
        &[UNKNOWN_OUTCOME],
    );
    let handler = Handler::start().await;
    let deployment = deploy_events(&handler).await;
    let config = &deployment.config;
    let give_up = async |id: &str, answer: &str| {
        let change = format!("status = 'DEAD', last_error = 'the handler failed with status {answer}'");
        deployment.run(&format!("UPDATE outbox_event SET {change} WHERE event_id = '{id}'")).await;
    };
    give_up("first", &format!("422, body: {UNKNOWN_OUTCOME} whether the call has succeeded")).await;
    assert_eq!(until_listed(config, "events-dead").await["cause"], "the handler failed with status 422");
    give_up("other", "500").await;

    let blocked = until_listed(config, "order-blocked").await;
    let dead = until_listed(config, "events-dead").await;

    assert_eq!(blocked["command"], "consign trace first");
    for problem in [&blocked, &dead] {
        assert_contains(problem["fix"].as_str().unwrap(), &["ask the provider first"]);
    }
    assert_eq!(dead["text"], "2 dead events, with different errors");
    assert!(dead["cause"].is_null(), "{dead}");
    let maybe_sent = |id: &str| run_json(&["dead", "show", id], config, 0)["dead"]["maybe_sent"].take();
    assert_eq!(["first", "other"].map(maybe_sent), [true, false]);
    run_command(&["dead", "requeue", "first", "--new-effect"], config)
        .assert_stdout(0, &["a task keeps the idempotency key"]);
}
