//! A producer that has lost commits uses keys and versions again, for other operations.

use crate::harness::child::DEBUG_LOG;
use crate::harness::command::{run_command, run_trace, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::manual::blocks;
use crate::metrics::LISTEN;
use crate::web::Client;

super::on_both! {
    a_reused_version_is_a_conflict_that_can_be_applied
}
super::on_postgres! {
    a_reused_version_is_a_conflict_that_can_be_applied
}
super::on_sqlite! {
    a_reprocessed_version_never_overwrites_a_newer_one
    a_reprocessed_message_with_the_same_key_and_version_is_applied
    a_duplicate_whose_marker_was_purged_is_no_reused_version
}

const SQL_GUIDE: &str = include_str!("../../../../../docs/guides/sql-consumers.md");
const CONFLICTS: &str = "SELECT COUNT(*) FROM consign_conflict WHERE resolved_at IS NULL";
const EFFECTS: &str = "SELECT SUM(amount) FROM effects";

/// Sets up a consumer with these `keys`, which adds each payment to the table `effects`.
async fn deploy(deployment: &Deployment, keys: &str) {
    deployment.run("CREATE TABLE effects (amount INT)").await;
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'own.db'\nqueue = [{{ name = 'q', bindings = ['*'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'q'\n\
         statement = [{{ sql = 'INSERT INTO effects VALUES (:amount)' }}]\n{keys}",
        base_config(&deployment.store_url())
    ));
    set_up(&deployment.config);
}

async fn reprocess(deployment: &Deployment) {
    let id = deployment.number("SELECT id FROM consign_conflict WHERE resolved_at IS NULL").await.to_string();
    run_command(&["conflicts", "resolve", &id, "--reprocess"], &deployment.config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_consumers_of_the_manual_record_a_reused_order_id_as_a_conflict() {
    let consumers = [
        include_str!("../../../../../docs/guides/rabbitmq.md"),
        include_str!("../../../../../docs/guides/rabbitmq.zh-CN.md"),
        include_str!("../../../../../docs/tutorial.md"),
        include_str!("../../../../../docs/guides/kafka.md"),
        SQL_GUIDE,
    ]
    .map(|page| {
        let lines = page.split_once("[[consumer]]\n").unwrap().1.lines().map(str::trim);
        let is_wanted = |line: &&str| ["key", "compare", "bind."].iter().any(|start| line.starts_with(start));
        lines.take_while(|line| !line.is_empty()).filter(is_wanted).collect::<Vec<_>>().join("\n")
    });
    for keys in std::collections::BTreeSet::from(consumers) {
        let deployment = Deployment::on_sqlite(Broker::Embedded);
        deploy(&deployment, &keys).await;
        let _program = Child::start("run", &deployment.config, &[]);
        deployment.insert_payment("order-42-paid", 42, 7, 100).await;
        deployment.until(WAIT_LIMIT, EFFECTS, 100).await;
        deployment.until_sent(WAIT_LIMIT, 1).await;

        // A failover loses the order, and another user's order gets its number.
        deployment.run("DELETE FROM outbox_event").await;
        deployment.insert_payment("order-42-paid", 42, 8, 100).await;

        deployment.until(WAIT_LIMIT, CONFLICTS, 1).await;
        reprocess(&deployment).await;
        deployment.until(WAIT_LIMIT, EFFECTS, 200).await;
    }
}

fn guard_of_guide() -> &'static str {
    blocks(SQL_GUIDE)
        .into_iter()
        .map(|(_, code)| code)
        .find(|code| code.starts_with("[consumer.guard]"))
        .unwrap()
}

/// Starts a consumer with `guard`, and lets it apply version 2 with the amount 1.
async fn start_at_version_2(deployment: &Deployment, guard: &str) -> Child {
    let bindings = ["order_id", "version", "amount"]
        .map(|name| format!("bind.{name} = {{ pointer = '/{name}', type = 'integer' }}\n"));
    deploy(deployment, &format!("key = '{{event_id}}'\n{}{guard}", bindings.concat())).await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    insert_version(deployment, "paid", 2, 1).await;
    deployment.until(WAIT_LIMIT, EFFECTS, 1).await;
    program
}

async fn insert_version(deployment: &Deployment, id: &str, version: u32, amount: u32) {
    deployment
        .insert_event(id, "Changed", &format!(r#"{{"order_id":1,"version":{version},"amount":{amount}}}"#))
        .await;
}

async fn a_reused_version_is_a_conflict_that_can_be_applied(deployment: Deployment) {
    let config = &deployment.config;
    let program = start_at_version_2(&deployment, guard_of_guide()).await;
    insert_version(&deployment, "late", 1, 100).await;
    program.until_lines(WAIT_LIMIT, &["late", "Stale"], 1).await;

    insert_version(&deployment, "cancelled", 2, 10).await;

    deployment.until(WAIT_LIMIT, CONFLICTS, 1).await;
    deployment.until_sent(WAIT_LIMIT, 3).await;
    assert_eq!(deployment.number(EFFECTS).await, 1);
    run_command(&["conflicts", "show", "1"], config).assert_stdout(0, &["version 2 of order:1"]);
    run_trace(&["cancelled"], config).assert_stdout(3, &["a conflict", "conflicts show"]);
    reprocess(&deployment).await;
    deployment.until(WAIT_LIMIT, EFFECTS, 11).await;

    run_command(&["replay", "--type", "Changed", "--since", "1h"], config).assert_success();
    for key in ["paid", "cancelled"] {
        program.until_lines(WAIT_LIMIT, &[key, "Duplicate"], 1).await;
    }
    assert_eq!([deployment.number(EFFECTS).await, deployment.number(CONFLICTS).await], [11, 0]);
}

async fn a_reprocessed_version_never_overwrites_a_newer_one(deployment: Deployment) {
    let guard = guard_of_guide()
        .replace("\"apply_if_newer\"", "'sequential'\nfirst = 2\non_reused_version = 'conflict'");
    let program = start_at_version_2(&deployment, &guard).await;
    insert_version(&deployment, "cancelled", 2, 10).await;
    deployment.until(WAIT_LIMIT, CONFLICTS, 1).await;
    insert_version(&deployment, "reopened", 3, 100).await;
    deployment.until(WAIT_LIMIT, EFFECTS, 101).await;

    reprocess(&deployment).await;

    program.until_lines(WAIT_LIMIT, &["WARN", "skipped a reprocessed conflict"], 1).await;
    assert_eq!([deployment.number(EFFECTS).await, deployment.number(CONFLICTS).await], [101, 1]);
    run_command(&["conflicts", "show", "1"], &deployment.config)
        .assert_stdout(0, &["unresolved: skipped", "was not applied"]);
    run_trace(&["cancelled"], &deployment.config).assert_stdout(3, &["a conflict", "conflicts show"]);
}

async fn a_reprocessed_message_with_the_same_key_and_version_is_applied(deployment: Deployment) {
    let _program = start_at_version_2(&deployment, guard_of_guide()).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;
    deployment.run("DELETE FROM outbox_event").await;
    insert_version(&deployment, "paid", 2, 10).await;
    deployment.until(WAIT_LIMIT, CONFLICTS, 1).await;

    reprocess(&deployment).await;

    deployment.until(WAIT_LIMIT, EFFECTS, 11).await;
    assert_eq!(deployment.number(CONFLICTS).await, 0);
}

async fn a_duplicate_whose_marker_was_purged_is_no_reused_version(deployment: Deployment) {
    let program = start_at_version_2(&deployment, guard_of_guide()).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;
    deployment.run("UPDATE consumed_operation SET applied_at = {long_ago}").await;
    super::cutoffs::purge(&deployment, "billing").await;

    deployment.run("UPDATE outbox_event SET status = 'NEW', created_at = {long_ago}").await;

    program.until_lines(WAIT_LIMIT, &["paid", "Stale"], 1).await;
    assert_eq!([deployment.number(EFFECTS).await, deployment.number(CONFLICTS).await], [1, 0]);
}

/// Applies `e-1` with the amount 100, and then runs `change` on the outbox, which makes a conflict with the amount 777.
/// Returns the output of `conflicts show`, and the conflict's page.
async fn show_conflict(keys: &str, change: &str) -> (String, String) {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let bindings = "bind.amount = { pointer = '/amount', type = 'integer' }";
    deploy(&deployment, &format!("{keys}\n{bindings}\n{LISTEN}")).await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_event("e-1", "Paid", r#"{"amount":100,"note":"first"}"#).await;
    deployment.until(WAIT_LIMIT, EFFECTS, 100).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    deployment.run(change).await;
    deployment.until(WAIT_LIMIT, CONFLICTS, 1).await;

    let shown = run_command(&["conflicts", "show", "1"], &deployment.config).stdout;
    (shown, Client::of(&program).await.get("/conflict/1").await.body)
}

const BY_COLUMN: &str = "key = 'order:{event_type}'\ncompare = ['amount']";
const BY_FINGERPRINT: &str = "key = 'order:{event_type}'\nfingerprint = ['amount']";
const BY_CONTENT: &str = "key = '{event_id}'";

#[tokio::test(flavor = "multi_thread")]
async fn an_edited_outbox_row_is_not_shown_as_the_applied_message() {
    let edit = r#"UPDATE outbox_event SET payload = '{"amount":777}', status = 'NEW'"#;
    for (keys, on_page) in [(BY_COLUMN, "≠ 100"), (BY_FINGERPRINT, "not known"), (BY_CONTENT, "not known")]
    {
        let (shown, page) = show_conflict(keys, edit).await;

        assert_contains(&shown, &["applied payload:\n    (not known"]);
        assert!(shown.lines().all(|line| line.matches("amount=777").count() < 2), "{shown}");
        assert_contains(&page, &[on_page]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fingerprint_of_some_fields_proves_only_those() {
    let second = r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
        SELECT 'e-2', aggregate_id, event_type, '{"amount":777}', 'NEW', available_at, created_at FROM outbox_event"#;

    let (shown, page) = show_conflict(BY_FINGERPRINT, second).await;

    assert_contains(&shown, &["amount=777", "amount=100", "(not known"]);
    assert_contains(&page, &["≠ 100", "≠ 777"]);
    assert!(!shown.contains("\"first\""), "{shown}");
}
