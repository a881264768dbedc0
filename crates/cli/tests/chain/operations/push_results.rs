//! What the relay does with the values of `Consign-Result`, and what it tells a handler about its attempt.

use super::on_each_database;
use super::push_policy::{deploy, until_pushed};
use super::pushes::Handler;
use crate::harness::command::{lists_problem, run_command};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const GIVEN_UP: &str = r#"["reject","result:given-up"]"#;
const REJECTED: &str = r#"["reject","result:rejected"]"#;
const SOURCE: &str = "[[outbox]]\ntable = 'outbox_event'\nid_prefix = 'a-'\n[outbox.source]\ntable = 'outbox'\n\
     pending.sent_at = 'NULL'\nsent.sent_at = 'NOW'\n\
     columns = { event_id = 'id', event_type = 'event_type', payload = 'payload', aggregate_id = 'aggregate', sequence = 'id' }\n";

async fn a_given_up_event_blocks_nothing_but_a_rejected_one_does(database: Database) {
    for relay in ["", SOURCE] {
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        deployment
            .run(
                "CREATE TABLE outbox (id INT PRIMARY KEY, event_type VARCHAR(20), aggregate VARCHAR(20), \
                 payload TEXT, sent_at TIMESTAMP NULL)",
            )
            .await;
        deploy(&deployment, &handler, &format!("mode = 'ordered'\n{relay}"), "");
        let into =
            if relay == SOURCE { "outbox (id, aggregate" } else { "outbox_event (event_id, aggregate_id" };
        let commit = async |id: u32, aggregate: &str, payload: &str| {
            let values = format!("{id}, '{aggregate}', 'Mail', '{payload}'");
            deployment.run(&format!("INSERT INTO {into}, event_type, payload) VALUES ({values})")).await;
        };
        let until_applied = async |count: usize| {
            let what = format!("{relay}: {count} pushes succeed");
            deployment.eventually(WAIT_LIMIT, &what, async || handler.bodies(204).len() >= count).await;
        };
        commit(1, "rejected", REJECTED).await;
        commit(2, "rejected", "[2]").await;
        commit(3, "given-up", GIVEN_UP).await;
        commit(4, "given-up", "[4]").await;

        let _program = Child::start("run", &deployment.config, &[]);

        deployment.until_status(WAIT_LIMIT, "DEAD", 2).await;
        until_applied(1).await;
        commit(5, "given-up", "[5]").await;
        until_applied(2).await;
        assert_eq!(handler.bodies(204), [b"[4]", b"[5]"], "{relay}");
        assert_eq!(handler.bodies(422).len(), 2, "{relay}: neither event is pushed again");
    }
}

on_each_database!(a_given_up_event_blocks_nothing_but_a_rejected_one_does);

#[tokio::test(flavor = "multi_thread")]
async fn a_given_up_event_is_a_dead_letter_that_can_be_requeued() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "");
    deployment.insert_event_of(1, "bad", "Mail", GIVEN_UP).await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    assert!(lists_problem(&deployment.config, "events-dead"));

    handler.fix();
    run_command(&["dead", "requeue", "bad"], &deployment.config).assert_success();

    deployment.until_sent(WAIT_LIMIT, 1).await;
    let is_first = |(head, ..): &(String, _, _)| head.contains(r#""consign-attempt":"1""#);
    assert_eq!(handler.exchanges().iter().map(is_first).collect::<Vec<_>>(), [true, true]);
}

/// The UPDATE stands for a relay that has crashed after its claim.
async fn each_requeue_is_stated_with_a_later_time_whatever_the_attempt(database: Database) {
    for payload in [GIVEN_UP, REJECTED] {
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        deploy(&deployment, &handler, "", "");
        deployment.insert_event_of(1, "bad", "Mail", payload).await;

        for _ in 0..3 {
            run_command(&["run", "--until-idle", "--timeout", "2m"], &deployment.config);
            run_command(&["dead", "requeue", "bad"], &deployment.config).assert_success();
            deployment.run("UPDATE outbox_event SET attempts = 1, last_outcome = 'swept'").await;
        }

        let stated = |(head, ..): &(String, _, _)| {
            let (_, rest) = head.split_once(r#""consign-requeued":""#)?;
            rest.split_once('"')?.0.parse::<u64>().ok()
        };
        let times: Vec<_> = handler.exchanges().iter().map(stated).collect();
        assert!(
            matches!(times[..], [None, Some(first), Some(second)] if first < second),
            "{payload}: {times:?}"
        );
    }
}

on_each_database!(each_requeue_is_stated_with_a_later_time_whatever_the_attempt);

#[tokio::test(flavor = "multi_thread")]
async fn a_push_names_its_attempt_and_the_last_one() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "attempts_max = 3\nretry_delay_seconds = 0");
    deployment.insert_event("bad", "Mail", r#"["fail"]"#).await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    for (index, (head, ..)) in handler.exchanges().iter().enumerate() {
        assert!(head.contains(&format!(r#""consign-attempt":"{}""#, index + 1)), "{head}");
        assert_eq!(head.contains("consign-last-attempt"), index == 2, "{head}");
    }
}

/// At one retry a second, these pushes would take three minutes.
#[tokio::test(flavor = "multi_thread")]
async fn failures_with_their_own_backoff_do_not_slow_the_retries_of_their_type() {
    const FAILING: &str = r#"["fail","result:retry"]"#;
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "");
    let backlog = format!(
        "INSERT INTO outbox_event (event_id, event_type, payload) SELECT n, 'Mail', '{FAILING}' FROM numbers"
    );
    deployment.run(&format!("{} {backlog}", numbers_table(120))).await;

    let _program = Child::start("run", &deployment.config, &[]);

    until_pushed(&deployment, &handler, FAILING, 300).await;
}
