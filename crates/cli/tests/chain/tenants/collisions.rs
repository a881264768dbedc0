//! Outboxes whose keys, ids or tables collide, and what a new or an unavailable database does to the others.

use super::{config, insert, tenants};
use crate::harness::command::{doctor_finding, run_command, run_json, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

super::on_each_database! {
    a_key_that_another_tenant_has_applied_is_a_conflict
}

async fn a_key_that_another_tenant_has_applied_is_a_conflict(database: Database) {
    const INVOICES: &str = "SELECT COUNT(*) FROM invoice";
    for compare in ["compare = []", "fingerprint = ['event_type']"] {
        let consumer = format!(
            "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nkey = 'order:{{event_type}}'\n{compare}\n\
             statement = [{{ sql = 'INSERT INTO invoice VALUES (:event_id)' }}]\n"
        );
        let deployment = tenants(database, "[1, 2, 3]", &consumer).await;
        let config = &deployment.config;
        deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
        let mut running = Child::monitored("run", config, &[]);
        insert(&deployment, "outbox_1", "paid", "NEW").await;
        insert(&deployment, "outbox_1", "paid-again", "NEW").await;
        running.until_deliveries_at_least("duplicate", 1).await;

        insert(&deployment, "outbox_2", "paid", "NEW").await;
        insert(&deployment, "outbox_3", "paid", "NEW").await;

        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 2).await;
        assert_eq!(deployment.number(INVOICES).await, 1);
        let id = deployment.first_value("SELECT MIN(id) FROM consign_conflict").await;
        run_command(&["conflicts", "show", &id], config).assert_stdout(0, &["outbox=tenant-", "outbox=@"]);
        run_command(&["conflicts", "resolve", &id, "--reprocess"], config).assert_success();
        deployment.until(WAIT_LIMIT, INVOICES, 2).await;
        running.drain(WAIT_LIMIT).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_id_that_another_tenant_has_used_is_a_conflict() {
    let consumer = "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nkey = '{event_id}'\n\
                    statement = [{ sql = 'INSERT INTO invoice VALUES (:event_id)' }]\n";
    let deployment = tenants(Database::Sqlite, "[1, 2]", consumer).await;
    deployment.replace_in_config("t{each}-", "");
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    insert(&deployment, "outbox_1", "paid", "NEW").await;
    insert(&deployment, "outbox_2", "paid", "NEW").await;

    let mut running = Child::start("run", &deployment.config, &[]);

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    assert_eq!(deployment.number("SELECT COUNT(*) FROM invoice").await, 1);
    let id = deployment.first_value("SELECT MIN(id) FROM consign_conflict").await;
    run_command(&["conflicts", "resolve", &id, "--reprocess"], &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM invoice", 2).await;
    running.drain(WAIT_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_event_is_found_although_another_tenant_has_used_its_id() {
    let consumer = "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'all'\nkey = '{event_id}'\n\
                    statement = [{ sql = 'INSERT INTO invoice VALUES (:event_id)' }]\n";
    let deployment = tenants(Database::Sqlite, "[1, 2]", consumer).await;
    let config = &deployment.config;
    deployment.replace_in_config("t{each}-", "");
    deployment.append_config("[reconcile]\nverify_seconds = 1");
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;
    insert(&deployment, "outbox_1", "paid", "NEW").await;
    run_command(&["run", "--until-idle"], config).assert_success();
    insert(&deployment, "outbox_2", "paid", "NEW").await;
    let mut running = Child::start("relay", config, &[]);
    super::until_sent(&deployment, "outbox_2", 1).await;
    running.drain(WAIT_LIMIT).await;

    deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;

    run_command(&["reconcile", "--grace", "0s"], config)
        .assert_stdout(3, &["neither the consumer's database"]);
    run_command(&["trace", "paid"], config)
        .assert_stdout(3, &["was applied by this event", "no marker of paid"]);
    let mut running = Child::monitored("relay", config, &[]);
    running.until_metric("consign_unapplied_events", "kind=\"overdue\"", |events| events == 1).await;
    running.drain(WAIT_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_business_keys_of_two_tenants_are_both_applied_if_the_key_names_the_outbox() {
    let consumer = "[[consumer]]\nname = \"billing\"\nsource = \"main\"\nqueue = \"all\"\nkey = \"order:{event_type}\"\n\
                    compare = []\nstatement = [{ sql = \"INSERT INTO invoice VALUES (:event_id)\" }]\n";
    let deployment = tenants(Database::Sqlite, "[1, 2]", consumer).await;
    let config = &deployment.config;
    deployment.run("CREATE TABLE invoice (event_id TEXT)").await;

    let binding = "bind.outbox = { header = \"consign-outbox\", type = \"string\" }";
    deployment.replace_in_config("key = \"order:", &format!("{binding}\nkey = \"{{outbox}}:order:"));
    insert(&deployment, "outbox_1", "paid", "NEW").await;
    insert(&deployment, "outbox_2", "paid", "NEW").await;
    let mut running = Child::start("run", config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM invoice", 2).await;
    running.drain(WAIT_LIMIT).await;

    run_command(&["trace", "t2-paid"], config).assert_stdout(0, &["tenant-2:order:Paid was applied"]);
    let check = &run_json(&["reconcile", "--grace", "0s"], config, 0)["checks"][0];
    assert_eq!(crate::operations::reconcile::counts(check), [2, 2, 0, 0, 0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_warns_of_a_prefix_that_begins_another() {
    let deployment = tenants(Database::Sqlite, "[\"acme\", \"acme_eu\"]", "").await;
    deployment.replace_in_config("t{each}-", "{each}_");
    assert!(doctor_finding(&deployment.config, "outbox-ids-may-collide").is_some());

    deployment.replace_in_config("\"{each}_\"", "\"{each}:\"");

    assert_eq!(doctor_finding(&deployment.config, "outbox-ids-may-collide"), None);
}

/// Creates a deployment with a SQLite file for each value of `each`.
fn with_files(each: &str) -> Deployment {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let outbox = format!(
        "[[outbox]]\neach = {each}\nname = \"tenant-{{each}}\"\nurl = \"sqlite:{{each}}.db\"\nid_prefix = \"\"\n"
    );
    deployment.write_config(&config(&deployment, &outbox));
    set_up(&deployment.config);
    deployment
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_database_inherits_a_pause_and_doctor_reports_one_that_lacks_it() {
    let deployment = with_files("[1]");
    let config = &deployment.config;
    let old = deployment.copy_config("old.toml", |text| text);
    run_command(&["pause", "--destination", "main"], config).assert_success();
    deployment.replace_in_config("each = [1]", "each = [1, 2]");

    run_command(&["migrate"], config).assert_success();

    assert_eq!(doctor_finding(config, "pause-incomplete"), None);
    run_command(&["resume", "--destination", "main"], &old).assert_success();
    assert!(doctor_finding(config, "pause-incomplete").is_some(), "the new database is still paused");
    run_command(&["resume", "--destination", "main"], config).assert_success();
    assert_eq!(doctor_finding(config, "pause-incomplete"), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_and_retry_work_for_the_outboxes_after_a_failing_one() {
    let deployment = tenants(Database::Sqlite, "[1, 2]", "").await;
    deployment
        .run(
            "DROP TABLE outbox_1; INSERT INTO outbox_2 (event_id, event_type, status, available_at, created_at, sent_at)
             VALUES ('old', 'Paid', 'SENT', {long_ago}, {long_ago}, {long_ago})",
        )
        .await;

    let purge = run_command(&["purge", "--sent", "--older-than", "30d", "--yes"], &deployment.config);
    let retry = run_command(&["retry", "--all"], &deployment.config);

    purge.assert_stderr(1, &["tenant-1"]);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox_2").await, 0);
    retry.assert_stderr(1, &["outbox/tenant-1", "retried 0 events"]);
}
