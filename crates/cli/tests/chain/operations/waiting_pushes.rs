//! Pushes that wait for a failing handler: what `status` and the dashboard show, and what `skip` and `retry` do.

use super::pushes::Handler;
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

/// The handler answers this payload with 500, and asks for a retry in an hour.
const POSTPONED: &str = r#"["fail later"]"#;
const WAITING: &str =
    "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_error LIKE '%status 500%'";
const SKIP: [&str; 7] = ["skip", "--consumer", "billing", "--reason", "import", "--actor", "ana"];

/// Where the consumers get their events.
#[derive(Clone, Copy)]
enum Origin {
    Outbox,
    SourceTable,
    Queue,
}

/// Deploys the consumer `billing` for the types `Billed` and `Mail`, and `shipping` for `Shipped`.
async fn deploy(database: Database, origin: Origin, handler: &Handler) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let consumers = [("billing", "'Billed', 'Mail'"), ("shipping", "'Shipped'")].map(|(name, types)| {
        let input = match origin {
            Origin::Outbox | Origin::SourceTable => format!("events = [{types}]"),
            Origin::Queue => format!(
                "source = 'main'\nqueue = '{name}'\n[[destination.main.queue]]\nname = '{name}'\nbindings = [{types}]"
            ),
        };
        format!("[[consumer]]\nname = '{name}'\npush_to = '{}'\nretry_delay_seconds = 0\n{input}\n", handler.url)
    });
    let sections = match origin {
        Origin::Outbox => "",
        Origin::SourceTable => {
            deployment
                .run("CREATE TABLE outbox (id TEXT PRIMARY KEY, type TEXT, payload TEXT, sent_at TIMESTAMP)")
                .await;
            "[[outbox]]\ntable = 'outbox_event'\n[outbox.source]\ntable = 'outbox'\npending.sent_at = 'NULL'\n\
             sent.sent_at = 'NOW'\ncolumns = { event_id = 'id', event_type = 'type', payload = 'payload' }\n"
        }
        Origin::Queue => {
            "[[route]]\nevent_type = '*'\ndestination = 'main'\n[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n"
        }
    };
    deployment.write_config(&format!(
        "{}{sections}{}",
        base_config(&deployment.store_url()),
        consumers.concat()
    ));
    set_up(&deployment.config);
    deployment
}

/// Leaves three postponed pushes of `billing`, and one of `shipping`.
async fn postpone_pushes(deployment: &Deployment, origin: Origin) -> Child {
    for (id, event_type) in [("b-1", "Billed"), ("b-2", "Billed"), ("b-3", "Mail"), ("s-1", "Shipped")] {
        match origin {
            Origin::Outbox | Origin::Queue => deployment.insert_event(id, event_type, POSTPONED).await,
            Origin::SourceTable => {
                deployment
                    .run(&format!("INSERT INTO outbox VALUES ('{id}', '{event_type}', '{POSTPONED}', NULL)"))
                    .await;
            }
        }
    }
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, WAITING, 4).await;
    program
}

async fn check_skip(database: Database, origin: Origin) {
    let handler = Handler::start().await;
    let deployment = deploy(database, origin, &handler).await;
    let config = &deployment.config;
    let _program = postpone_pushes(&deployment, origin).await;
    let skip = |flags: &[&str]| run_command(&[&SKIP[..], flags].concat(), config);

    skip(&["--message", "s-1"]).assert_stderr(1, &["no waiting message with this id"]);
    skip(&["--message", "b-1", "--dry-run"]).assert_stdout(0, &["status 500"]);
    skip(&["--error", "status 500"]).assert_stdout(0, &["selected 3 waiting messages"]);
    skip(&["--error", "status 503", "--yes"]).assert_stdout(0, &["no waiting message"]);
    assert_eq!(deployment.count_status("DEAD").await, 0);

    skip(&["--message", "b-1"]).assert_stdout(0, &["no longer retried"]);
    skip(&["--error", "status 500", "--yes"]).assert_stdout(0, &["skipped 2 messages"]);

    let listed = run_json(&["dead", "list", "--consumer", "billing"], config, 0);
    assert_eq!(listed["dead"].as_array().unwrap().len(), 3, "{listed}");
    assert_contains(listed["dead"][0]["reason"].as_str().unwrap(), &["skipped by ana: ", "status 500"]);
    assert_eq!(deployment.number(WAITING).await, 1, "the other consumer's push still waits");
    let audited = "SELECT COUNT(*) FROM consign_audit WHERE action = 'event_skip' AND detail = 'import'";
    assert_eq!(deployment.number(audited).await, 3);
    handler.fix();
    run_command(&["dead", "requeue", "--consumer", "billing"], config).assert_success();
    deployment
        .eventually(WAIT_LIMIT, "the requeued pushes arrive", async || handler.bodies(204).len() == 3)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skipped_pushes_are_dead_letters_of_their_consumer() {
    for origin in [Origin::Outbox, Origin::SourceTable, Origin::Queue] {
        check_skip(Database::Sqlite, origin).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn skipped_pushes_are_dead_letters_of_their_consumer_on_postgres() {
    check_skip(Database::Postgres, Origin::Queue).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn skip_leaves_a_push_that_a_relay_has_claimed() {
    let handler = Handler::start().await;
    let deployment = deploy(Database::Sqlite, Origin::Outbox, &handler).await;
    drain(postpone_pushes(&deployment, Origin::Outbox).await).await;
    deployment.run("UPDATE outbox_event SET status = 'SENDING' WHERE event_id = 'b-1'").await;

    let result = run_json(&[&SKIP[..], &["--error", "status 500", "--yes"]].concat(), &deployment.config, 1);

    assert_eq!([&result["selected"], &result["dead_lettered"], &result["in_progress"]], [3, 2, 1]);
    assert_eq!(deployment.count_status("SENDING").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_advises_a_restart_and_no_skip_if_the_handler_is_unavailable() {
    let handler = Handler::start().await;
    handler.set_gateway_status(Some(503));
    let deployment = deploy(Database::Sqlite, Origin::Outbox, &handler).await;
    deployment.insert_event("b-1", "Billed", "{}").await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, &WAITING.replace("500", "503"), 1).await;
    drain(program).await;

    let status = run_command(&["status"], &deployment.config).stdout;

    assert_contains(&status, &["stuck,", "restart"]);
    assert!(!status.contains("consign skip"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_sends_the_pushes_of_one_consumer() {
    for origin in [Origin::Outbox, Origin::SourceTable, Origin::Queue] {
        let handler = Handler::start().await;
        let deployment = deploy(Database::Sqlite, origin, &handler).await;
        let config = &deployment.config;
        let _program = postpone_pushes(&deployment, origin).await;
        handler.fix();

        run_command(&["retry", "--consumer", "other"], config).assert_stderr(1, &["no consumer \"other\""]);
        run_command(&["retry", "--consumer", "billing"], config).assert_stderr(0, &["retried 3 events"]);

        deployment.eventually(WAIT_LIMIT, "the pushes arrive", async || handler.bodies(204).len() == 3).await;
        deployment.until(WAIT_LIMIT, WAITING, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_that_the_handler_has_requested_is_no_error() {
    for gateway_status in [None, Some(429)] {
        let handler = Handler::start().await;
        handler.set_gateway_status(gateway_status);
        let deployment = deploy(Database::Sqlite, Origin::Outbox, &handler).await;
        deployment.insert_event("m-1", "Mail", POSTPONED).await;
        deployment.run("UPDATE outbox_event SET created_at = datetime('now', '-1 minute')").await;
        let _program = Child::start("run", &deployment.config, &[]);

        let mut shown = String::new();
        let is_shown = async || {
            shown = run_command(&["status", "--json"], &deployment.config).stdout;
            shown.contains("has asked to wait")
        };
        deployment.eventually(WAIT_LIMIT, "status shows the wait", is_shown).await;

        assert!(!shown.contains("events-failing") && !shown.contains("fix the handler"), "{shown}");
        assert!(gateway_status.is_none() || !shown.contains("the handler failed"), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_lists_a_push_consumer_with_its_waiting_pushes() {
    for origin in [Origin::Outbox, Origin::Queue] {
        let handler = Handler::start().await;
        let deployment = deploy(Database::Sqlite, origin, &handler).await;
        let program = postpone_pushes(&deployment, origin).await;
        // The page counts failures, and a requested wait is none.
        let failed = "last_error = 'the handler failed with status 500'";
        deployment.run(&format!("UPDATE outbox_event SET {failed} WHERE status = 'NEW'")).await;
        let client = Client::of(&program).await;

        client.until("/", "figure 2 billing 0").await;
        let flow = client.until("/flow", "destination=billing\">3</a>").await;

        assert_contains(&flow, &["push to billing"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_of_one_handler_only_makes_its_pushes_wait() {
    const MAILS: usize = 3;
    const DEFAULT_ATTEMPTS_MAX: usize = 5;
    let handler = Handler::start().await;
    let deployment = deploy(Database::Sqlite, Origin::Outbox, &handler).await;
    let config = &deployment.config;
    for mail in 0..MAILS {
        deployment.insert_event(&format!("m-{mail}"), "Mail", &format!(r#"["fail",{mail}]"#)).await;
    }
    let _program = Child::start("run", config, &[]);

    // Bills succeed between the failures, until some mail has failed more often than a poison message may.
    let mut bills = 0_u32;
    let has_outlasted_the_attempts = async || {
        bills += 1;
        deployment.insert_event(&format!("b-{bills}"), "Billed", "{}").await;
        deployment.until_sent(WAIT_LIMIT, bills).await;
        assert_eq!(deployment.count_status("DEAD").await, 0);
        run_command(&["retry", "--consumer", "billing"], config).assert_success();
        handler.bodies(500).len() > MAILS * (DEFAULT_ATTEMPTS_MAX + 1)
    };
    deployment.eventually(3 * WAIT_LIMIT, "the mails keep failing", has_outlasted_the_attempts).await;
    let is_shown = async || {
        let status = run_command(&["status", "--details"], config);
        status.mentions(
            "consumer \"billing\": 3 pushes of type \"Mail\" wait (the handler failed with status 500",
        ) && status.mentions("consign retry --consumer billing")
            && status.mentions("consign skip --consumer billing --error")
    };
    deployment.eventually(WAIT_LIMIT, "status shows the mails", is_shown).await;

    handler.fix();

    let sent_mails = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND event_type = 'Mail'";
    deployment.until(3 * WAIT_LIMIT, sent_mails, i64::try_from(MAILS).unwrap()).await;
    assert!(!run_command(&["status", "--details"], config).mentions("consign skip"));
}
