//! consign on a developer's machine: in tests, beside another process, and in a terminal.

use std::net::TcpListener;

use consign_testkit::process::{Process, isolated};
use consign_testkit::waiting::{QUICKLY, poll};
use rustix::process::{Pid, Signal, kill_process};

use super::pushes::Handler;
use crate::harness::command::{run_command, run_with_variables};
use crate::harness::config::base_config;
use crate::harness::{Broker, Deployment, WAIT_LIMIT};

const UNTIL_IDLE: [&str; 4] = ["run", "--until-idle", "--timeout", "55s"];

async fn with_pushes() -> (Deployment, Handler) {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let base = base_config(&deployment.store_url());
    deployment.write_config(&format!("{base}[[consumer]]\nname = 'app'\npush_to = '{}'\n", handler.url));
    run_command(&["migrate"], &deployment.config).assert_success();
    (deployment, handler)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_until_idle_goes_on_if_the_port_of_the_dashboard_is_taken() {
    let (deployment, handler) = with_pushes().await;
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let listen = [("CONSIGN__DASHBOARD__LISTEN", address.as_str())];
    deployment.insert_event("e-1", "Sold", "[1]").await;

    run_with_variables(&["run"], &deployment.config, &listen).assert_stderr(1, &["cannot listen on"]);
    run_with_variables(&UNTIL_IDLE, &deployment.config, &listen).assert_stderr(0, &["without the dashboard"]);

    assert_eq!(handler.bodies(204), [b"[1]"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_debug_log_names_each_event_without_its_payload() {
    let (deployment, _handler) = with_pushes().await;
    deployment.insert_event("e-1", "Sold", r#"{"card": "private-number"}"#).await;

    let output = run_with_variables(&UNTIL_IDLE, &deployment.config, &[("CONSIGN_LOG", "debug")]);

    output.assert_stderr(0, &["publishing event_id=e-1 event_type=\"Sold\" destination=app"]);
    assert!(!output.mentions("private-number"), "{}", output.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dry_run_and_the_check_say_that_they_are_not_for_pushes() {
    let (deployment, _handler) = with_pushes().await;
    let consume = |options: &[&str]| run_command(&[&["consume"], options].concat(), &deployment.config);

    consume(&["--dry-run", "-"]).assert_stderr(2, &["\"app\"", "have no dry run"]);
    consume(&["--dry-run", "-", "--consumer", "app"]).assert_stderr(2, &["have no dry run"]);
    consume(&["--check"]).assert_stderr(1, &["\"app\" reads no queue"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn after_the_reset_of_the_guide_a_test_can_use_the_same_ids_again() {
    let guide = include_str!("../../../../../docs/guides/producers.md");
    let section = guide.split_once("### Isolate the tests").unwrap().1;
    let reset = section.split("\n\n").find(|block| block.starts_with("    DELETE")).unwrap();
    let reset_without_calls = reset.split_once("--").unwrap().0;
    let (pushing, handler) = with_pushes().await;
    let consuming = Deployment::on_sqlite_and_embedded().await;

    for (deployment, reset) in [(&pushing, reset), (&consuming, reset_without_calls)].repeat(2) {
        deployment.run(reset).await;
        deployment.insert_payment("e-1", 1, 7, 1).await;
        run_command(&UNTIL_IDLE, &deployment.config).assert_success();
    }

    assert_eq!(handler.bodies(204).len(), 2);
    assert_eq!(consuming.number("SELECT points FROM points_account WHERE user_id = 7").await, 2);
}

/// A `consign run` whose standard output is a terminal, which `script` provides.
struct InTerminal {
    deployment: Deployment,
    terminal: Process,
}

impl InTerminal {
    async fn start(launcher: &str) -> Self {
        let deployment = Deployment::on_sqlite_and_embedded().await;
        let folder = deployment.config.parent().unwrap();
        let command = format!("exec {launcher} sh -c 'echo $$ >pid; exec \"$PROGRAM\" run 2>run.log'");
        let mut script = isolated("script");
        script.args(["-qc", &command, "/dev/null"]).env("PROGRAM", env!("CARGO_BIN_EXE_consign"));
        let terminal = Process::spawn(script.current_dir(folder), folder.join("terminal.log")).unwrap();

        let process = Self { deployment, terminal };
        process.until_logged("running").await;
        process
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.deployment.config.with_file_name(file)).unwrap_or_default()
    }

    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.read("pid").trim().parse().ok().and_then(Pid::from_raw) {
            let _ = kill_process(pid, signal);
        }
    }

    async fn until_logged(&self, text: &str) {
        let found = poll(WAIT_LIMIT, QUICKLY, async || self.read("run.log").find(text)).await;
        assert!(found.is_some(), "{text:?} is not in {}", self.read("run.log"));
    }

    async fn assert_reloads_and_publishes(&self) {
        self.signal(Signal::HUP);
        self.until_logged("reloaded").await;
        self.deployment.insert_payment("e-1", 1, 7, 1).await;
        self.deployment.until_sent(WAIT_LIMIT, 1).await;
    }
}

impl Drop for InTerminal {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs util-linux's script (--full)"]
async fn closing_the_terminal_drains_the_process_but_a_sighup_does_not() {
    let mut process = InTerminal::start("").await;
    process.assert_reloads_and_publishes().await;

    process.terminal.kill();

    process.until_logged("consumer drained").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs util-linux's script (--full)"]
async fn a_detached_process_outlives_its_terminal() {
    for (launcher, after_closing) in [("nohup", "reloaded"), ("setsid --wait", "keeps running")] {
        let mut process = InTerminal::start(launcher).await;

        process.terminal.kill();

        process.until_logged(after_closing).await;
        process.assert_reloads_and_publishes().await;
    }
}
