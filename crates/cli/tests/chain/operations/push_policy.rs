//! The rules for pushes that depend on the store's queries: quotas, followers and renewed leases. The simulator measures
//! the others.

use super::on_each_database;
use super::pushes::Handler;
use crate::harness::command::{run_command, run_trace, set_up};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const HANG: &str = r#"["hang"]"#;
const SOURCE: &str = "[[outbox]]\ntable = 'outbox_event'\nid_prefix = 'a-'\n[outbox.source]\ntable = 'outbox'\npending.sent_at = 'NULL'\n\
     sent.sent_at = 'NOW'\ncolumns = { event_id = 'id', event_type = 'event_type', payload = 'payload' }\n";

/// `relay` has the keys of that section, and may end with further sections.
pub(super) fn deploy(deployment: &Deployment, handler: &Handler, relay: &str, consumer: &str) {
    deployment.write_config(&format!(
        "[store]\nurl = '{}'\n[relay]\npoll_max_milliseconds = 50\n{relay}\n\
         [[consumer]]\nname = 'app'\npush_to = '{}'\n{consumer}",
        deployment.store_url(),
        handler.url
    ));
    set_up(&deployment.config);
}

pub(super) async fn until_pushed(deployment: &Deployment, handler: &Handler, body: &str, times: usize) {
    let pushes = || handler.exchanges().iter().filter(|(_, sent, _)| sent == body.as_bytes()).count();
    deployment.eventually(WAIT_LIMIT, &format!("{times} pushes of {body}"), async || pushes() >= times).await;
}

/// A backlog of 600 events hangs in all slots but the last.
async fn a_backlog_is_not_claimed_and_hides_no_other_event(database: Database) {
    for relay in ["", "mode = 'competing'", "mode = 'exclusive'", SOURCE] {
        if relay.contains("exclusive") && matches!(database, Database::Sqlite) {
            continue;
        }
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let is_source = relay == SOURCE;
        let (table, id) = if is_source { ("outbox", "id") } else { ("outbox_event", "event_id") };
        let create = "CREATE TABLE outbox (id INT PRIMARY KEY, event_type VARCHAR(20), payload TEXT, sent_at TIMESTAMP NULL)";
        deployment.run(&format!("{create}; {}", numbers_table(600))).await;
        deploy(&deployment, &handler, &format!("publish_deadline_seconds = 600\n{relay}"), "concurrency = 4");
        let insert = format!("INSERT INTO {table} ({id}, event_type, payload)");
        let commit = async |number: u32, event_type: &str| {
            deployment.run(&format!("{insert} VALUES ({number}, '{event_type}', '[{number}]')")).await;
            until_pushed(&deployment, &handler, &format!("[{number}]"), 1).await;
        };
        let _program = Child::start("run", &deployment.config, &[]);
        commit(0, "Billed").await;

        deployment.run(&format!("{insert} SELECT n, 'Mail', '{HANG}' FROM numbers")).await;
        until_pushed(&deployment, &handler, HANG, 3).await;
        commit(5_001, "Billed").await;
        commit(5_002, "Shipped").await;

        let touched = "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'Mail' AND (attempts > 0 OR last_error <> '')";
        let touched = deployment.number(touched).await;
        assert!(touched <= 8, "{relay}: {touched}");
        handler.fix();
        deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM {table} WHERE sent_at IS NULL"), 0).await;
        assert_eq!(handler.exchanges().len(), 603, "{relay}");
    }
}

async fn the_newest_event_goes_first_after_a_timeout(database: Database) {
    for mode in ["ordered", "competing"] {
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        deploy(
            &deployment,
            &handler,
            &format!("mode = '{mode}'\npublish_deadline_seconds = 1"),
            "concurrency = 2",
        );
        for number in 0..30 {
            deployment.insert_event_of(number, &format!("e-{number:02}"), "Mail", HANG).await;
        }
        deployment.insert_event_of(30, "e-newest", "Mail", "[1]").await;
        let _program = Child::start("run", &deployment.config, &[]);
        deployment
            .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%timeout%'", 2)
            .await;

        handler.fix();

        deployment.until_sent(WAIT_LIMIT, 31).await;
        let position = handler.exchanges().iter().position(|(_, body, _)| body == b"[1]");
        assert!(position < Some(5), "{mode}: {position:?}");
    }
}

async fn followers_are_postponed_once_and_woken_by_their_predecessor(database: Database) {
    let handler = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deploy(&deployment, &handler, "", "");
    deployment.insert_event_of(1, "head", "Billed", r#"["fail"]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    until_pushed(&deployment, &handler, r#"["fail"]"#, 1).await;
    for number in 1..=20 {
        let event_type = ["Billed", "Mail"][number % 2];
        deployment.insert_event_of(1, &format!("e-{number}"), event_type, &format!("[{number}]")).await;
    }
    let postponed =
        "SELECT COUNT(*) FROM outbox_event WHERE event_id <> 'head' AND available_at = locked_until";
    deployment.until(WAIT_LIMIT, postponed, 20).await;

    let due_times =
        "SELECT CAST(available_at AS CHAR(40)) FROM outbox_event WHERE event_id <> 'head' ORDER BY event_id";
    let is_unchanged = async || {
        let before = deployment.lines(due_times).await;
        let attempts = deployment.number("SELECT MAX(attempts) FROM outbox_event").await;
        let failed =
            format!("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts > {attempts}");
        deployment.until(WAIT_LIMIT, &failed, 1).await;
        deployment.lines(due_times).await == before && deployment.number(postponed).await == 20
    };
    deployment.eventually(WAIT_LIMIT, "an attempt of the head rewrites no follower", is_unchanged).await;

    handler.fix();
    run_command(&["retry", "head"], &deployment.config);
    deployment.until_sent(WAIT_LIMIT, 21).await;
    let followers: Vec<_> = (1..=20).map(|number| format!("[{number}]").into_bytes()).collect();
    assert_eq!(handler.bodies(204)[1..], followers);
}

async fn a_lease_is_renewed_until_its_relay_is_killed(database: Database) {
    let handler = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let relay = "publish_deadline_seconds = 600\nlease_seconds = 8\nmargin_seconds = 1\nsweep_seconds = 1\nsweep_delay_seconds = 0";
    deploy(&deployment, &handler, relay, "");
    deployment.insert_event("long", "Mail", HANG).await;
    let first = Child::start("run", &deployment.config, &[]);
    until_pushed(&deployment, &handler, HANG, 1).await;
    let _second = Child::start("run", &deployment.config, &[]);

    deployment.run("CREATE TABLE first_lease AS SELECT locked_until AS ends FROM outbox_event").await;
    let is_over = format!("SELECT COUNT(*) FROM first_lease WHERE ends < {}", deployment.now());
    deployment.until(WAIT_LIMIT, &is_over, 1).await;
    let is_held = format!(
        "SELECT COUNT(*) FROM outbox_event WHERE attempts = 1 AND locked_until > {}",
        deployment.now()
    );
    assert_eq!((deployment.number(&is_held).await, handler.exchanges().len()), (1, 1));

    drop(first);
    until_pushed(&deployment, &handler, HANG, 2).await;
}

/// Thirty suspects would fill the page of a claim.
async fn suspects_are_called_one_at_a_time_and_stop_no_other_event(database: Database) {
    for relay in ["", "mode = 'competing'", "mode = 'exclusive'"] {
        if relay.contains("exclusive") && matches!(database, Database::Sqlite) {
            continue;
        }
        let handler = Handler::start().await;
        let deployment = Deployment::new(database, Broker::Embedded).await;
        deploy(&deployment, &handler, &format!("publish_deadline_seconds = 600\n{relay}"), "");
        let suspects = format!(
            "INSERT INTO outbox_event (event_id, event_type, payload, attempts, last_outcome)
             SELECT n, 'Mail', '{HANG}', 2, 'suspect' FROM numbers"
        );
        deployment.run(&format!("{} {suspects}", numbers_table(30))).await;
        let _program = Child::start("run", &deployment.config, &[]);
        until_pushed(&deployment, &handler, HANG, 1).await;

        deployment.insert_event_of(1, "new", "Mail", "[1]").await;
        deployment.run("INSERT INTO outbox_event (event_id, event_type, payload, attempts) VALUES ('retry', 'Mail', '[2]', 3)").await;
        deployment.until_sent(WAIT_LIMIT, 2).await;

        let untouched = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_outcome = 'suspect'";
        assert_eq!((deployment.number(untouched).await, handler.exchanges().len()), (29, 3), "{relay}");
        handler.fix();
        deployment.until_sent(WAIT_LIMIT, 32).await;
    }
}

on_each_database! {
    suspects_are_called_one_at_a_time_and_stop_no_other_event
    a_backlog_is_not_claimed_and_hides_no_other_event
    the_newest_event_goes_first_after_a_timeout
    followers_are_postponed_once_and_woken_by_their_predecessor
    a_lease_is_renewed_until_its_relay_is_killed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_event_past_a_size_limit_is_a_dead_letter_at_once() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "");
    let text = |bytes: u32| format!("'{{\"a\":\"' || hex(zeroblob({})) || '\"}}'", bytes / 2);
    let rows =
        format!("('body', 'Mail', {}, NULL), ('headers', 'Billed', '[]', {})", text(1 << 20), text(70_000));
    deployment
        .run(&format!("INSERT INTO outbox_event (event_id, event_type, payload, headers) VALUES {rows}"))
        .await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 2).await;
    let explained =
        "SELECT COUNT(*) FROM outbox_event WHERE attempts = 1 AND last_error LIKE '%but the limit%'";
    assert_eq!((deployment.number(explained).await, handler.exchanges().len()), (2, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_counts_every_run_even_without_other_traffic() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "attempts_max = 6\nretry_delay_seconds = 0");
    deployment.insert_event("bad", "Mail", r#"["fail"]"#).await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    assert_eq!(handler.exchanges().len(), 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_say_when_an_event_runs_next_and_a_success_runs_it_sooner() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deploy(&deployment, &handler, "", "retry_delay_seconds = 60");
    deployment.insert_event("bad", "Mail", r#"["fail"]"#).await;
    deployment.run("UPDATE outbox_event SET attempts = 9").await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%status 500%'", 1)
        .await;

    assert!(run_trace(&["bad"], &deployment.config).mentions("`consign retry bad`"));
    let status = run_command(&["status"], &deployment.config).unwrapped();
    assert!(
        status.mentions("next attempt is due in") && status.mentions("consign retry"),
        "{}",
        status.stdout
    );

    handler.fix();
    deployment.insert_event_of(2, "good", "Mail", "[1]").await;
    deployment.until_sent(WAIT_LIMIT, 2).await;
}
