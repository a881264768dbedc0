//! A stored state that cannot be parsed is an error, and never counts as absent.

use super::super::on_sqlite;
use super::{after_rounds, pay, purge_queue, until, until_idle, use_external_consumer};
use crate::harness::child::drain;
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

on_sqlite! {
    reported_losses_outlast_an_unparsable_state_and_other_consumers_are_still_verified
    status_names_each_unparsable_state_and_no_process_replaces_it
}

const ENTRY: &str = "subject = 'verification points-award'";
const SECOND_CONSUMER: &str = r#"[[consumer]]
    name = "second"
    source = "main"
    queue = "paid"
    events = ["OrderShipped"]
    external = true
    applied = { table = "processed", key = "{message_id}" }"#;

async fn reported_losses_outlast_an_unparsable_state_and_other_consumers_are_still_verified(
    deployment: Deployment,
) {
    use_external_consumer(&deployment).await;
    deployment.append_config(SECOND_CONSUMER);
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    pay(&deployment, 1..=2).await;
    purge_queue(&deployment).await;
    until(&deployment, |line| line["overdue"] == 1).await;
    drain(relay).await;

    let rename = |from, to| format!("UPDATE consign_process SET facts = REPLACE(facts, '{from}', '{to}')");
    deployment.run(&rename("Lost", "Vanished")).await;
    deployment.run("DELETE FROM consign_process WHERE subject = 'verification second'").await;
    let facts = format!("SELECT facts FROM consign_process WHERE {ENTRY}");
    let unparsable = deployment.first_value(&facts).await;
    let expiry =
        deployment.first_value(&format!("SELECT held_until FROM consign_process WHERE {ENTRY}")).await;
    let relay = Child::start("relay", &deployment.config, &[]);

    let renewed = format!("SELECT COUNT(*) FROM consign_process WHERE {ENTRY} AND held_until > '{expiry}'");
    deployment.until(WAIT_LIMIT, &renewed, 1).await;
    let checked = "SELECT COUNT(*) FROM consign_process WHERE subject = 'verification second' \
                   AND json_extract(substr(facts, 7), '$.checked_at.secs') > 0";
    deployment.until(WAIT_LIMIT, checked, 1).await;
    let status = run_command(&["status", "--json"], &deployment.config);
    let document: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    let [first, second] = [0, 1].map(|place| &document["verification"][place]);
    assert!(super::reason(first).contains("unknown variant `Vanished`"), "{first}");
    assert!(second["checked_at"].is_string(), "{second}");
    assert_eq!(status.code, 1);
    assert_eq!(deployment.first_value(&facts).await, unparsable);

    deployment.run(&rename("Vanished", "Lost")).await;
    assert_eq!(after_rounds(&deployment, 1).await["overdue"], 1);
    drain(relay).await;
}

async fn status_names_each_unparsable_state_and_no_process_replaces_it(deployment: Deployment) {
    use_external_consumer(&deployment).await;
    let relay = Child::start("relay", &deployment.config, &[]);
    until_idle(&deployment).await;
    drain(relay).await;
    let subjects = ["verification points-award", "consumers", "destinations"];
    let damaged = "SELECT COUNT(*) FROM consign_process WHERE facts = 'state {\"cut'";
    deployment.run("UPDATE consign_process SET facts = 'state {\"cut' WHERE facts LIKE 'state %'").await;

    let relay = Child::start("relay", &deployment.config, &[]);
    pay(&deployment, 1..=1).await;
    after_rounds(&deployment, 1).await;
    drain(relay).await;

    let status = run_command(&["status"], &deployment.config);
    let printed = format!("{}{}", status.stdout, status.stderr);
    for subject in subjects {
        assert!(printed.contains(&format!("{subject:?} cannot be parsed")), "{subject}: {printed}");
    }
    assert_eq!(status.code, 1);
    assert_eq!(deployment.first_value(damaged).await, subjects.len().to_string());
}
