//! With the default config for a broker, an event that is not delivered holds back its own aggregate, and nothing else.

use std::time::Duration;

use consign_testkit::sql::Sql;

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_with_variables, set_up, until_listed};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

/// Generates a test for each function on MySQL and on PostgreSQL.
macro_rules! on_servers {
    ($($name:ident)+) => {
        on_servers!(on_mysql MySql "needs MySQL": $($name)+);
        on_servers!(on_postgres Postgres "needs PostgreSQL": $($name)+);
    };
    ($module:ident $database:ident $needs:literal: $($name:ident)+) => {
        mod $module {
            $(#[tokio::test(flavor = "multi_thread")]
            #[ignore = $needs]
            async fn $name() {
                super::$name(super::deployment(super::Database::$database).await).await;
            })+
        }
    };
}

on_servers! {
    a_dead_letter_holds_back_its_aggregate_through_a_takeover_until_it_is_requeued
    a_discard_ends_the_wait_behind_a_dead_letter
    a_short_delay_holds_back_the_aggregate_and_a_schedule_does_not
    a_scheduled_event_follows_a_backlog_that_was_written_before_its_due_time
    a_locked_row_holds_back_only_its_aggregate
    an_unbound_type_holds_back_its_aggregates_until_it_is_set_aside
    a_queue_that_subscribes_late_to_all_types_gets_them_in_order
    a_dead_letter_of_a_leader_blocks_nothing_after_the_migration
}

async fn deployment(database: Database) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.write_config(&format!(
        "store.url = '{}'\n\
         destination.main = {{ type = 'embedded', path = 'queue.db', queue = [{{ name = 'q', bindings = ['Step'] }}] }}\n\
         route = [{{ event_type = '*', destination = 'main' }}]\n",
        deployment.store_url()
    ));
    set_up(&deployment.config);
    deployment
}

/// Inserts events in this order. The first letter of an id is its aggregate.
async fn insert(deployment: &Deployment, event_type: &str, ids: &str) {
    let row = |id: &str| format!("('{id}', '{}', '{event_type}', '{{}}')", &id[..1]);
    let rows: Vec<String> = ids.split(' ').map(row).collect();
    let columns = "event_id, aggregate_id, event_type, payload";
    deployment.run(&format!("INSERT INTO outbox_event ({columns}) VALUES {}", rows.join(", "))).await;
}

/// Inserts `rows` events whose ids are the aggregate, a dash and a number.
async fn insert_many(deployment: &Deployment, aggregate: char, rows: u32) {
    let insert = format!(
        "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
         SELECT CONCAT('{aggregate}-', n), '{aggregate}', 'Step', JSON_OBJECT('n', n) FROM numbers ORDER BY n",
        numbers_table(rows)
    );
    deployment.run(&insert).await;
}

/// Inserts an event that was created and is due at these seconds from now.
async fn insert_at(deployment: &Deployment, id: &str, created: i32, due: i32) {
    let insert = format!(
        "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, created_at, available_at)
         VALUES ('{id}', '{}', 'Step', '{{}}', {{now}} + INTERVAL '{created}' SECOND, {{now}} + INTERVAL '{due}' SECOND)",
        &id[..1]
    );
    deployment.run(&insert).await;
}

/// Returns the ids of an aggregate in the order of their first arrivals.
async fn arrivals(deployment: &Deployment, aggregate: char) -> Vec<String> {
    let select = format!(
        "SELECT message_id FROM consign_queue_message WHERE message_id LIKE '{aggregate}%'
         GROUP BY message_id ORDER BY MIN(id)"
    );
    deployment.embedded_queue().lines(&select).await
}

async fn until_sent(deployment: &Deployment, id: &str) {
    let select = format!("SELECT COUNT(*) FROM outbox_event WHERE event_id = '{id}' AND status = 'SENT'");
    deployment.until(WAIT_LIMIT, &select, 1).await;
}

/// Starts a relay, and inserts the dead letter `a0`.
async fn relay_with_dead_letter(deployment: &Deployment, variables: &[(&str, &str)]) -> Child {
    let relay = Child::start("relay", &deployment.config, variables);
    insert(deployment, "Step", "z0").await;
    until_sent(deployment, "z0").await;
    let insert = "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, last_outcome)
                  VALUES ('a0', 'a', 'Step', '{}', 'DEAD', 1, 'dead')";
    deployment.run(insert).await;
    relay
}

async fn a_dead_letter_holds_back_its_aggregate_through_a_takeover_until_it_is_requeued(
    deployment: Deployment,
) {
    let relay = relay_with_dead_letter(&deployment, &[]).await;
    insert_many(&deployment, 'a', 60).await;
    insert(&deployment, "Step", "b0").await;
    until_sent(&deployment, "b0").await;

    drain(relay).await;
    insert(&deployment, "Step", "a1 b1").await;
    let _successor = Child::start("relay", &deployment.config, &[]);
    until_sent(&deployment, "b1").await;

    assert_eq!(arrivals(&deployment, 'a').await, [""; 0]);
    let problem = until_listed(&deployment.config, "order-blocked").await.to_string();
    assert!(problem.contains("61 later events") && problem.contains("consign dead requeue"), "{problem}");
    run_command(&["trace", "a1"], &deployment.config)
        .assert_stdout(3, &["held back by the earlier event a0"]);

    run_command(&["dead", "requeue", "outbox:a0", "--note", "fixed"], &deployment.config).assert_success();
    // The periodic scan alone would wake one row in 15 seconds.
    until_sent(&deployment, "a1").await;
    let in_sequence = "SELECT event_id FROM outbox_event WHERE aggregate_id = 'a' ORDER BY sequence";
    assert_eq!(arrivals(&deployment, 'a').await, deployment.lines(in_sequence).await);
}

async fn a_discard_ends_the_wait_behind_a_dead_letter(deployment: Deployment) {
    let _relay = relay_with_dead_letter(&deployment, &[]).await;
    insert(&deployment, "Step", "a1 a2 b0").await;
    until_sent(&deployment, "b0").await;
    assert_eq!(arrivals(&deployment, 'a').await, [""; 0]);

    run_command(&["dead", "discard", "outbox:a0", "--note", "obsolete"], &deployment.config).assert_success();
    insert(&deployment, "Step", "a3").await;

    until_sent(&deployment, "a3").await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a1", "a2", "a3"]);
}

async fn a_short_delay_holds_back_the_aggregate_and_a_schedule_does_not(deployment: Deployment) {
    // The rows lie in the future, so that no stall of this test can make them due.
    insert_at(&deployment, "a0", 3600, 3602).await;
    insert_at(&deployment, "b0", 0, 3600).await;
    insert(&deployment, "Step", "a1 b1").await;

    let _relay = Child::start("relay", &deployment.config, &[]);

    until_sent(&deployment, "b1").await;
    assert_eq!(arrivals(&deployment, 'a').await, [""; 0]);
    deployment.run("UPDATE outbox_event SET available_at = {now} WHERE event_id = 'a0'").await;
    until_sent(&deployment, "a1").await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a0", "a1"]);
}

async fn a_scheduled_event_follows_a_backlog_that_was_written_before_its_due_time(deployment: Deployment) {
    insert_at(&deployment, "a-expired", -100, -50).await;
    insert_many(&deployment, 'b', 30).await;
    let earlier = "{now} - INTERVAL '90' SECOND";
    let backdate = format!(
        "UPDATE outbox_event SET created_at = {earlier}, available_at = {earlier} WHERE aggregate_id = 'b'"
    );
    deployment.run(&backdate).await;
    insert_at(&deployment, "a-paid", -60, -60).await;
    insert_at(&deployment, "a-asked", -40, -40).await;

    let _relay = Child::start("relay", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 33).await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a-paid", "a-expired", "a-asked"]);
}

async fn a_locked_row_holds_back_only_its_aggregate(deployment: Deployment) {
    insert(&deployment, "Step", "a0 a1 b0").await;
    let select = "SELECT event_id FROM outbox_event WHERE event_id = 'a0' FOR UPDATE";
    let lock: Box<dyn Send> = match deployment.sql() {
        Sql::MySql(pool) => {
            let mut transaction = pool.begin().await.unwrap();
            sqlx::query(select).execute(&mut *transaction).await.unwrap();
            Box::new(transaction)
        }
        Sql::Postgres(pool) => {
            let mut transaction = pool.begin().await.unwrap();
            sqlx::query(select).execute(&mut *transaction).await.unwrap();
            Box::new(transaction)
        }
        Sql::Sqlite(_) => unreachable!("SQLite locks no single rows"),
    };

    let _relay = Child::start("relay", &deployment.config, &[]);

    until_sent(&deployment, "b0").await;
    assert_eq!(arrivals(&deployment, 'a').await, [""; 0]);
    drop(lock);
    until_sent(&deployment, "a1").await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a0", "a1"]);
}

async fn an_unbound_type_holds_back_its_aggregates_until_it_is_set_aside(deployment: Deployment) {
    insert(&deployment, "Unbound", "a0").await;
    let relay = Child::start("relay", &deployment.config, &[]);
    let entries = "SELECT COUNT(*) FROM consign_trouble WHERE scope LIKE '%unbound type Unbound'";
    deployment.until(WAIT_LIMIT, entries, 1).await;
    insert(&deployment, "Step", "a1 b0").await;
    until_sent(&deployment, "b0").await;
    assert_eq!(arrivals(&deployment, 'a').await, [""; 0]);

    // The next relay must not begin the minute again.
    drain(relay).await;
    deployment.run("UPDATE consign_trouble SET began_at = {long_ago}").await;
    insert(&deployment, "Unbound", "a2").await;
    insert(&deployment, "Step", "a3").await;
    let _successor = Child::start("relay", &deployment.config, &[]);

    deployment.until_sent(Duration::from_secs(50), 3).await;
    let status = run_command(&["status"], &deployment.config).unwrapped();
    assert!(
        status.mentions("no longer wait for them") && status.mentions("subscribers = \"optional\""),
        "{}",
        status.stdout
    );

    deployment.replace_in_config("['Step']", "['Step', 'Unbound']");
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    until_sent(&deployment, "a2").await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a1", "a3", "a0", "a2"]);
}

async fn a_queue_that_subscribes_late_to_all_types_gets_them_in_order(deployment: Deployment) {
    for (event_type, id) in [("Created", "a0"), ("Paid", "a1"), ("Shipped", "a2")] {
        insert(&deployment, event_type, id).await;
    }
    for event_type in ["Created", "Paid"] {
        let relay = Child::start("relay", &deployment.config, &[]);
        let entries =
            format!("SELECT COUNT(*) FROM consign_trouble WHERE scope LIKE '%unbound type {event_type}'");
        deployment.until(WAIT_LIMIT, &entries, 1).await;
        drain(relay).await;
        deployment.run("UPDATE consign_trouble SET began_at = {long_ago}").await;
    }
    let status = run_command(&["status"], &deployment.config).unwrapped();
    assert!(!status.mentions("no longer wait for them"), "{}", status.stdout);

    // Only the first event is still in a backoff.
    deployment.run("UPDATE outbox_event SET available_at = {now}").await;
    deployment
        .run("UPDATE outbox_event SET available_at = {now} + INTERVAL '3' SECOND WHERE event_id = 'a0'")
        .await;
    deployment.replace_in_config("['Step']", "['Created', 'Paid', 'Shipped']");
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    let _relay = Child::start("relay", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 3).await;
    assert_eq!(arrivals(&deployment, 'a').await, ["a0", "a1", "a2"]);
}

async fn a_dead_letter_of_a_leader_blocks_nothing_after_the_migration(deployment: Deployment) {
    let exclusive = [("CONSIGN__RELAY__MODE", "exclusive")];
    run_with_variables(&["migrate"], &deployment.config, &exclusive).assert_success();
    let leader = relay_with_dead_letter(&deployment, &exclusive).await;
    let _standby = Child::start("relay", &deployment.config, &[]);

    drain(leader).await;
    insert(&deployment, "Step", "a1").await;

    until_sent(&deployment, "a1").await;
}
