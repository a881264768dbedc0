//! What the current release does with the tasks, markers and receipts that `tasks.toml` describes.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use consign_testkit::process::{Process, isolated, output};
use consign_testkit::waiting::{QUICKLY, poll};

use super::dump::Upgrade;
use super::in_flight::PAST_ALL_LEASES;
use super::since10::PAST_DEFAULT_LEASES;
use crate::harness::WAIT_LIMIT;
use crate::harness::command::run_command;
use crate::worker::Worker;

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../clients");

/// The start of a relay ends other backoffs, but a task's own must last.
pub async fn tasks_keep_their_backoff_and_a_given_up_event_blocks_nothing(upgrade: Upgrade) {
    const FREE: [&str; 5] = ["charge-hangs", "export-new", "g3-new", "once", "s3-new"];
    let deployment = &upgrade.deployment;
    let sent = deployment.count_status("SENT").await;
    upgrade.let_time_pass(PAST_DEFAULT_LEASES).await;

    let worker = Worker::start(&deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, sent + i64::try_from(FREE.len()).unwrap()).await;
    worker.run_briefly().await;

    let mut requested: Vec<_> = upgrade.later_requests().into_iter().map(|request| request.name).collect();
    requested.sort();
    assert_eq!(requested, FREE);
}

/// Without its receipt, a push whose handler computes the key would only be unmatched.
pub async fn a_receipt_shows_that_the_marker_of_a_push_is_lost(upgrade: Upgrade) {
    let deployment = &upgrade.deployment;
    let reconcile = || run_command(&["reconcile", "--grace", "0s"], &deployment.config);
    // The unfinished events are missing too.
    let before = reconcile();
    assert!(before.mentions("g3-new") && !before.mentions("-sent"), "{}", before.stdout);

    deployment.run("DELETE FROM consumed_operation WHERE business_key = 'charge:g2-sent'").await;

    reconcile().assert_stdout(3, &["g2-sent"]);
}

/// This test runs the current Python package, which counts the runs and derives the keys.
pub async fn each_task_continues_with_its_count_of_runs_and_its_idempotency_key(upgrade: Upgrade) {
    const AFTER_BACKOFF: [&str; 13] = [
        "b1-flaky in run 2",
        "b2-postponed in run 1",
        "b3-postponed in run 1",
        "bill-flaky",
        "charge-hangs in run 2",
        "charge-later in run 1",
        "export-new",
        "g3-new in run 1",
        "h1-doomed given up",
        "h2-postponed in run 1",
        "mail-flaky in run 2",
        "s2-scheduled in run 1",
        "s3-new in run 1",
    ];
    const AFTER_REQUEUE: [&str; 4] =
        ["charge-declined in run 1", "d1-declined in run 1", "d2-blocked in run 1", "g1-flaky in run 1"];
    let deployment = &upgrade.deployment;
    let earlier = deployment.lines("SELECT name FROM effect").await;
    upgrade.let_time_pass(PAST_ALL_LEASES).await;

    let worker = start_python_worker(&upgrade);
    let assert_effects = async |unfinished: i64, later: &[&str]| {
        let count = "SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')";
        let is_idle = async || (deployment.number(count).await == unfinished).then_some(());
        assert!(poll(WAIT_LIMIT, QUICKLY, is_idle).await.is_some(), "{}", worker.log());

        let mut effects = deployment.lines("SELECT name FROM effect").await;
        effects.sort();
        let mut expected: Vec<_> = earlier.iter().map(String::as_str).chain(later.iter().copied()).collect();
        expected.sort_unstable();
        assert_eq!(effects, expected);
    };
    // `d2-blocked` waits behind its dead letter, and the copy of a marker makes `once` a duplicate.
    assert_effects(1, &AFTER_BACKOFF).await;

    for id in ["charge-declined", "d1-declined"] {
        run_command(&["dead", "requeue", id], &deployment.config).assert_success();
    }
    run_command(&["dead", "requeue", "g1-flaky", "--allow", "out-of-order"], &deployment.config)
        .assert_success();
    // The relay would look at this event again only at its next scan.
    deployment.run("UPDATE outbox_event SET available_at = {now} WHERE event_id = 'd2-blocked'").await;
    assert_effects(0, &[&AFTER_BACKOFF[..], &AFTER_REQUEUE].concat()).await;

    assert_eq!(upgrade.later_requests_of('b'), ["b1-flaky", "b2-postponed", "b3-postponed"]);
    assert_eq!(upgrade.later_requests_of('d'), ["d1-declined", "d2-blocked"]);
    assert_eq!(upgrade.later_requests_of('h'), ["h1-doomed", "h2-postponed"]);

    // The provider must recognize each call that the earlier release has made too.
    let later = upgrade.later_requests();
    let repeated: BTreeSet<_> =
        upgrade.earlier_requests().await.into_iter().filter(|request| later.contains(request)).collect();
    assert_eq!(
        repeated.iter().map(|request| &request.name).collect::<Vec<_>>(),
        ["b1-flaky", "charge-declined", "charge-hangs", "d1-declined", "g1-flaky", "h1-doomed", "mail-flaky"]
    );
}

fn start_python_worker(upgrade: &Upgrade) -> Process {
    let deployment = &upgrade.deployment;
    let log = deployment.config.with_file_name("tasks.log");

    let mut python = isolated("python3");
    python.arg("-B").arg(Path::new(super::dump::FOLDER).join("tasks.py"));
    python.env("PYTHONPATH", format!("{CLIENTS}/python/src:{}", install_libraries()));
    python.env("DATABASE_URL", deployment.store_url()).env("HANDLER_URL", upgrade.handler_url());
    python.env("WORKER_BINARY", env!("CARGO_BIN_EXE_consign")).env("REPAIRED", "1");
    // A killed worker leaves its temporary folder behind.
    python.env("TMPDIR", log.parent().unwrap());
    Process::spawn(&mut python, log).expect("cannot start python3")
}

/// Returns a folder with the libraries of `tasks.py`, in the versions of the conformance suite. Later runs reuse it.
fn install_libraries() -> &'static str {
    const FOLDER: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/upgrade-python");
    fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let lock = File::create(format!("{FOLDER}.lock")).unwrap();
    lock.lock().unwrap();

    let versions = format!("{CLIENTS}/conformance/requirements.txt");
    let wanted =
        output(Command::new("python3").arg("--version")).unwrap() + &fs::read_to_string(&versions).unwrap();
    let installed = format!("{FOLDER}/installed");
    if fs::read_to_string(&installed).ok().as_ref() != Some(&wanted) {
        let _ = fs::remove_dir_all(FOLDER);
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--quiet", "--target", FOLDER, "--constraint", &versions]);
        output(pip.args(["sqlalchemy", "psycopg", "psycopg-binary", "pymysql"])).unwrap();
        fs::write(installed, wanted).unwrap();
    }
    FOLDER
}
