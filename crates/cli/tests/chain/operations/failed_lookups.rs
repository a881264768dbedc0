//! A lookup that fails is reported as a failure, and never as the absence of what was looked for.

use std::collections::BTreeSet;

use consign_failpoint::read_fault::READ_FAILED;
use serde_json::Value;

use super::pushes::Handler;
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json, run_trace, run_with_variables, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

/// The words with which commands and pages say that something does not exist.
const ABSENCES: [&str; 9] = [
    "deleted",
    "missing",
    "purged",
    "no row has",
    "no unresolved",
    "No unresolved",
    "No dead letters",
    "No event with",
    "Nothing was found",
];

/// Each command, with the faults that it gets. The pages run the code of `trace` with both faults, and cost less.
const COMMANDS: [(&[&str], &[&str]); 4] = [
    (&["trace", "e-1"], &["timeout"]),
    (&["reconcile", "--grace", "0s"], &["denied"]),
    (&["status"], &["timeout", "denied"]),
    (&["dead", "list"], &["timeout", "denied"]),
];

const PAGES: [&str; 13] = [
    "/event?id=e-1",
    "/event?id=order:1:paid",
    "/event?id=waiting",
    "/event?id=unknown",
    "/search?q=1",
    "/search?q=unknown",
    "/events?status=SENT",
    "/dead?",
    "/conflicts?",
    "/effects?",
    "/reconcile?",
    "/flow?",
    "/audit?",
];

/// The result of a command or a request in which one read was to fail.
struct Run {
    text: String,
    is_success: bool,
    /// Whether there were so many reads that the fault occurred.
    has_failed: bool,
}

/// Fails each read of `run` in turn, until it has no further one. `run` gets a plan such as `timeout@3`.
async fn fail_each_read(subject: &str, fault: &str, run: impl AsyncFn(&str) -> Run) {
    let mut runs = Vec::new();
    let healthy = loop {
        let run = run(&format!("{fault}@{}", runs.len() + 1)).await;
        if !run.has_failed {
            break run;
        }
        runs.push(run);
    };
    assert!(healthy.is_success && !runs.is_empty(), "{subject}:\n{}", healthy.text);
    for (Run { text, is_success, .. }, nth) in runs.iter().zip(1..) {
        let case = format!("{subject} with {fault}@{nth}");
        assert!(text.contains(READ_FAILED) || text.contains("timed out"), "{case} names no failure:\n{text}");
        // A page shows what it could read, so only a command has to fail as a whole.
        if !subject.starts_with('/') {
            // The last run of a check is the only supplementary lookup here. It changes the verdict, but not the exit code.
            let is_supplementary = subject == "status" && text.contains("the last run cannot be read");
            assert_eq!(*is_success, is_supplementary, "{case} has the wrong exit code:\n{text}");
        }
        if subject == "status" && text.contains("OUTBOX WAITING") {
            assert!(text.starts_with("UNKNOWN: "), "{case} has the wrong verdict:\n{text}");
        }
        for words in ABSENCES {
            let is_new = text.matches(words).count() > healthy.text.matches(words).count();
            assert!(!is_new, "{case} says {words:?}:\n{text}");
        }
    }
}

/// Returns a deployment whose SQL consumer and push consumer have applied the event `e-1`.
async fn deploy_with_applied_event(handler: &Handler) -> Deployment {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.replace_in_config("[relay]\n", "[relay]\nattempt_log = 'all'\n");
    deployment.append_config(&format!(
        "[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'audit'\npush_to = '{}'\n[reconcile]\nwork_folder = 'work'",
        handler.url
    ));
    set_up(&deployment.config);
    deployment.insert_payment("e-1", 1, 7, 10).await;
    let program = Child::start("run", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 2).await;
    drain(program).await;
    // No route takes this event's destination, so `status` has a stuck event to explain.
    deployment.insert_payment("waiting", 2, 7, 10).await;
    deployment.run("UPDATE outbox_event SET destination = 'gone' WHERE event_id = 'waiting'").await;
    deployment
}

#[tokio::test(flavor = "multi_thread")]
async fn every_failed_read_of_a_command_is_reported() {
    let handler = Handler::start().await;
    let deployment = deploy_with_applied_event(&handler).await;

    for (arguments, faults) in COMMANDS {
        let run = async |plan: &str| {
            let output = run_with_variables(arguments, &deployment.config, &[("CONSIGN_READ_FAULT", plan)]);
            let (own, of_failpoint): (Vec<_>, Vec<_>) =
                output.stderr.lines().partition(|line| !line.starts_with("failpoint: "));
            // A line break may fall within a phrase.
            let words = output.stdout.split_whitespace().chain(own);
            let text = words.collect::<Vec<_>>().join(" ");
            Run { text, is_success: output.code == 0, has_failed: !of_failpoint.is_empty() }
        };
        for fault in faults {
            fail_each_read(&arguments.join(" "), fault, &run).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_total_that_times_out_is_null_and_fails_nothing() {
    const TOTALS: [&str; 6] = [
        "/outbox/0/sent",
        "/outbox/0/discarded",
        "/outbox/0/fenced",
        "/inbox/markers",
        "/pushes/0/applied",
        "/pushes/0/discarded",
    ];
    let handler = Handler::start().await;
    let deployment = deploy_with_applied_event(&handler).await;
    let exact = run_json(&["status"], &deployment.config, 0);
    let mut unknown = BTreeSet::new();

    for nth in 1.. {
        let plan = format!("timeout@{nth}");
        let output =
            run_with_variables(&["status", "--json"], &deployment.config, &[("CONSIGN_READ_FAULT", &plan)]);
        if !output.stderr.contains("failpoint: ") {
            break;
        }
        let Ok(status) = serde_json::from_str::<Value>(&output.stdout) else { continue };

        for total in TOTALS.into_iter().filter(|total| status.pointer(total) != exact.pointer(total)) {
            assert_eq!(status.pointer(total), Some(&Value::Null), "{status}");
            assert_eq!((&status["verdict"], &status["complete"]), (&exact["verdict"], &Value::Bool(true)));
            output.assert_stdout(0, &["counting timed out"]);
            unknown.insert(total);
        }
    }

    assert_eq!(unknown, BTreeSet::from(TOTALS));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_marker_table_is_reported_without_the_totals() {
    const PROBLEM: &str = "the table consumed_operation does not exist";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("DROP TABLE consumed_operation").await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);

    assert_contains(&run_command(&["status"], &deployment.config).stdout, &["UNKNOWN: ", PROBLEM]);
    Client::of(&program).await.until("/", PROBLEM).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_failed_read_of_a_page_is_reported() {
    let handler = Handler::start().await;
    let deployment = deploy_with_applied_event(&handler).await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;
    let faults = || program.log().matches("failpoint: ").count();
    for page in PAGES {
        let run = async |plan: &str| {
            let before = faults();
            let response = client.get(&format!("{page}&read_fault={plan}")).await;
            Run { is_success: response.status() == 200, text: response.body, has_failed: faults() > before }
        };
        for fault in ["timeout", "denied"] {
            fail_each_read(page, fault, &run).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_is_not_quiet_while_a_number_cannot_be_read() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("DROP TABLE consign_conflict").await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);

    let page = Client::of(&program).await.until("/", "some numbers cannot be read").await;

    assert_contains(&page, &["consign_conflict"]);
    assert!(!page.contains("Nothing needs attention"), "{page}");
}

/// PostgreSQL refuses to read such a table, and MySQL also hides it in its catalog.
async fn a_forbidden_table_is_not_shown_as_empty(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let user = &deployment.name;
    let store = deployment.store_url();
    let with_store = |url: &str| {
        format!(
            "relay.mode = 'competing'\n[store]\nurl = '{url}'\n[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
             queue = [{{ name = 'bills', bindings = ['*'] }}]\n[[route]]\nevent_type = '*'\ndestination = 'main'\n\
             [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'bills'\nexternal = true\n"
        )
    };
    deployment.write_config(&with_store(&store));
    set_up(&deployment.config);
    deployment.insert_event("e-1", "Billed", "{}").await;
    let (login, schema, remove) = if database == Database::Postgres {
        ("PASSWORD", "'public'", format!("DROP OWNED BY {user}; DROP USER {user}"))
    } else {
        ("IDENTIFIED BY", "DATABASE()", format!("DROP USER {user}"))
    };
    let tables =
        format!("SELECT CONCAT(table_name, '') FROM information_schema.tables WHERE table_schema = {schema}");
    let mut grants = vec![format!("CREATE USER {user} {login} 'word'")];
    for table in deployment.lines(&tables).await.iter().filter(|table| *table != "consign_dead_delivery") {
        grants.push(format!("GRANT SELECT ON {table} TO {user}"));
    }
    deployment.run(&grants.join("; ")).await;
    let (scheme, _) = store.split_once("://").unwrap();
    let (_, place) = store.rsplit_once('@').unwrap();
    let config =
        deployment.write_file("reader.toml", &with_store(&format!("{scheme}://{user}:word@{place}")));

    let [status, dead] =
        [&["status"][..], &["dead", "list"]].map(|arguments| run_command(arguments, &config));
    let trace = run_trace(&["e-1"], &config);

    let swap = format!(
        "GRANT SELECT ON consign_dead_delivery TO {user}; REVOKE SELECT ON consumed_operation FROM {user}"
    );
    deployment.run(&swap).await;
    let without_markers = run_command(&["status"], &config);

    deployment.run(&remove).await;
    assert_eq!(without_markers.code, 1, "{}", without_markers.stdout);
    assert_contains(
        &[without_markers.stdout, without_markers.stderr].concat(),
        &["denied", "consumed_operation"],
    );
    for (output, code) in [(status, 1), (dead, 1), (trace, 3)] {
        let text = [output.stdout, output.stderr].concat();
        assert_eq!(output.code, code, "{text}");
        assert_contains(&text, &["denied", "consign_dead_delivery"]);
        assert!(!text.contains("no unresolved"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_forbidden_table_is_not_shown_as_empty_on_servers() {
    a_forbidden_table_is_not_shown_as_empty(Database::MySql).await;
    a_forbidden_table_is_not_shown_as_empty(Database::Postgres).await;
}

async fn trace_shows_why_a_source_row_is_not_published(database: Database) {
    const ROWS: &str = r#"CREATE TABLE outbox (id BIGINT PRIMARY KEY, body TEXT, status VARCHAR(9));
        INSERT INTO outbox VALUES (1, '{"type":"A"}', 'ODD'), (2, '{}', 'PENDING'), (3, '{"type": A}', 'PENDING')"#;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.run(ROWS).await;
    let marking = [
        ("o-1", "neither pending nor sent"),
        ("o-2", "the payload has no string type"),
        ("o-3", "the payload is not JSON"),
    ];
    for (sent, cases) in
        [("{ status = 'DONE' }", &marking[..]), ("'delete'", &[("o-1", "the row is not pending")])]
    {
        deployment.write_config(&format!(
            "[store]\nurl = '{}'\n[[outbox]]\nname = 'orders'\nid_prefix = 'o-'\n[outbox.source]\ntable = 'outbox'\n\
             columns = {{ event_id = 'id', payload = 'body' }}\nevent_type_field = 'type'\n\
             pending = {{ status = 'PENDING' }}\nsent = {sent}\n",
            deployment.store_url()
        ));
        run_command(&["migrate"], &deployment.config).assert_success();

        for (id, reason) in cases {
            run_trace(&[id], &deployment.config).assert_stdout(3, &[reason]);
        }
        run_trace(&["other"], &deployment.config).assert_stdout(3, &["no row has this"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn trace_shows_why_a_source_row_is_not_published_on_sqlite() {
    trace_shows_why_a_source_row_is_not_published(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL (--full)"]
async fn trace_shows_why_a_source_row_is_not_published_on_postgres() {
    trace_shows_why_a_source_row_is_not_published(Database::Postgres).await;
}
