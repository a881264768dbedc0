//! `consign run --worker`, as the client packages start it, and `CONSIGN_COMMAND`.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use consign_testkit::process::{Signal, isolated};
use consign_testkit::waiting::{QUICKLY, poll};
use rustix::process::{Pid, kill_process};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_with_variables, run_without_config, set_up};
use crate::harness::config::base_config;
use crate::harness::{
    Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains, path_text, random_name,
};
use crate::operations::pushes::Handler;
use crate::web::Client;

const RECORD: &str = "SELECT facts FROM consign_process WHERE subject = 'destinations'";
const TO_QUEUE: &str = "[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
                        queue = [{ name = 'all', bindings = ['*'] }]\n[[route]]\nevent_type = '*'\ndestination = 'main'\n";

/// A worker's child process, with a pipe as its standard input.
pub struct Worker {
    process: std::process::Child,
    log: PathBuf,
}

impl Worker {
    pub fn start(config: &Path, flags: &[&str]) -> Self {
        let log = config.with_file_name(format!("worker-{}.log", random_name()));
        let file = File::create(&log).unwrap();
        let mut command = isolated(env!("CARGO_BIN_EXE_consign"));
        command.args(["run", "--worker", "--config", path_text(config)]).args(flags);
        command.env("CONSIGN_COMMAND", "node worker.js");
        command.stdin(Stdio::piped()).stdout(file.try_clone().unwrap()).stderr(file);
        Self { process: command.spawn().unwrap(), log }
    }

    fn request_drain(&mut self) {
        self.process.stdin.as_mut().unwrap().write_all(b"\n").unwrap();
    }

    fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    async fn until_logged(&self, text: &str) {
        let logged = poll(WAIT_LIMIT, QUICKLY, async || self.log().contains(text).then_some(())).await;
        assert!(logged.is_some(), "{text:?} is missing in:\n{}", self.log());
    }

    /// Waits until the worker runs, or has refused the outbox. Nothing but the log shows the first.
    async fn is_admitted(&mut self) -> bool {
        let decide = async || match self.process.try_wait().unwrap() {
            Some(_) => Some(false),
            None => self.log().contains("running inbox=").then_some(true),
        };
        let is_admitted = poll(WAIT_LIMIT, QUICKLY, decide).await;
        if is_admitted != Some(true) {
            self.assert_exit(2, &["cannot use the outbox"]).await;
        }
        is_admitted == Some(true)
    }

    pub async fn assert_exit(&mut self, code: i32, parts: &[&str]) {
        let status = poll(WAIT_LIMIT, QUICKLY, async || self.process.try_wait().unwrap()).await;
        assert_eq!(status.and_then(|status| status.code()), Some(code), "{}", self.log());
        assert_contains(&self.log(), parts);
    }

    /// Asserts that the worker starts, and that it drains on request. Returns its log.
    pub async fn run_briefly(mut self) -> String {
        assert!(self.is_admitted().await, "{}", self.log());
        self.request_drain();
        self.assert_exit(0, &["relay drained"]).await;
        self.log()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn write_config(deployment: &Deployment, sections: &str) -> PathBuf {
    let text = base_config(&deployment.store_url()) + sections;
    deployment.write_file(&format!("{}.toml", random_name()), &text)
}

/// Returns a config that pushes to a new handler, as each start of a worker has a new port.
async fn inbox_config(deployment: &Deployment, inbox: &str) -> (PathBuf, Handler) {
    let handler = Handler::start().await;
    let consumer = format!("[[consumer]]\nname = '{inbox}'\npush_to = '{}'\n", handler.url);
    (write_config(deployment, &consumer), handler)
}

/// Returns migrated tables, and the config and handler of the inbox `shop`.
async fn with_shop(database: Database) -> (Deployment, PathBuf, Handler) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let (config, handler) = inbox_config(&deployment, "shop").await;
    run_command(&["migrate"], &config).assert_success();
    (deployment, config, handler)
}

async fn of_two_inboxes_that_start_together_only_one_gets_the_outbox(database: Database) {
    let (deployment, shop, shop_handler) = with_shop(database).await;
    let (mail, mail_handler) = inbox_config(&deployment, "mail").await;
    deployment.insert_event("e-1", "Job", "[1]").await;

    let mut workers = [&shop, &mail, &shop, &mail, &shop, &mail].map(|config| Worker::start(config, &[]));
    let mut admitted = Vec::new();
    for worker in &mut workers {
        admitted.push(worker.is_admitted().await);
    }
    deployment.until_sent(WAIT_LIMIT, 1).await;

    let has_shop_won = admitted[0];
    assert_eq!(admitted, [has_shop_won, !has_shop_won].repeat(3));
    let has_pushes = [shop_handler, mail_handler].map(|handler| !handler.exchanges().is_empty());
    assert_eq!(has_pushes, [has_shop_won, !has_shop_won]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn of_two_inboxes_that_start_together_only_one_gets_the_outbox_on_postgres() {
    of_two_inboxes_that_start_together_only_one_gets_the_outbox(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn of_two_inboxes_that_start_together_only_one_gets_the_outbox_on_mysql() {
    of_two_inboxes_that_start_together_only_one_gets_the_outbox(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_refused_inbox_can_get_its_own_schema() {
    let (deployment, shop, _handler) = with_shop(Database::Postgres).await;
    let (mail, _mail_handler) = inbox_config(&deployment, "mail").await;
    Worker::start(&shop, &[]).run_briefly().await;
    let advice = ["the worker of the inbox \"shop\"", "option schema", "`node worker.js migrate`"];
    Worker::start(&mail, &[]).assert_exit(2, &advice).await;

    let text = std::fs::read_to_string(&mail).unwrap();
    std::fs::write(&mail, text.replace("[store]\n", "[store]\nschema = 'mail'\n")).unwrap();
    run_command(&["migrate"], &mail).assert_success();

    Worker::start(&mail, &[]).run_briefly().await;
    Worker::start(&shop, &[]).run_briefly().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_inbox_takes_over_once() {
    let (deployment, shop, _handler) = with_shop(Database::Sqlite).await;
    let (renamed, _renamed_handler) = inbox_config(&deployment, "store").await;
    Worker::start(&shop, &[]).run_briefly().await;
    Worker::start(&renamed, &["--until-idle"]).assert_exit(2, &["take_over"]).await;

    assert_contains(&Worker::start(&renamed, &["--take-over"]).run_briefly().await, &["took over"]);

    Worker::start(&renamed, &[]).run_briefly().await;
    Worker::start(&shop, &[]).assert_exit(2, &["the worker of the inbox \"store\""]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inbox_moves_to_a_plain_relay_and_back() {
    let (deployment, shop, handler) = with_shop(Database::Sqlite).await;
    let (printed, _printed_handler) = inbox_config(&deployment, "shop").await;
    deployment.insert_event("e-1", "Job", "[1]").await;
    Worker::start(&shop, &["--until-idle"]).assert_exit(0, &["idle: "]).await;
    assert_eq!(handler.bodies(204), [b"[1]"]);

    let relay = Child::start("run", &printed, &[]);
    deployment.eventually(WAIT_LIMIT, "the record", async || has_record(&deployment, "endpoint").await).await;
    assert!(!relay.log().contains("refuse to start"), "{}", relay.log());

    Worker::start(&shop, &[]).run_briefly().await;
    drain(relay).await;
}

async fn has_record(deployment: &Deployment, kind: &str) -> bool {
    deployment.lines(RECORD).await.iter().any(|facts| facts.contains(&format!("\"kind\":\"{kind}\"")))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_to_a_broker_warns_that_it_displaces_a_worker_which_then_refuses() {
    let (deployment, shop, _handler) = with_shop(Database::Sqlite).await;
    let to_queue = write_config(&deployment, TO_QUEUE);
    set_up(&to_queue);
    Worker::start(&shop, &[]).run_briefly().await;

    let relay = Child::start("run", &to_queue, &[]);
    relay.until_logged(WAIT_LIMIT, "went to the worker of the inbox \"shop\"").await;
    drain(relay).await;

    Worker::start(&shop, &[]).assert_exit(2, &["its events go to the queue \"all\""]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_without_a_record_counts_only_while_it_holds_a_claim() {
    let (deployment, shop, _handler) = with_shop(Database::Sqlite).await;
    deployment.insert_event("e-1", "Job", "[1]").await;
    deployment
        .run("UPDATE outbox_event SET status = 'SENDING', locked_until = '2999-01-01 00:00:00.000'")
        .await;
    Worker::start(&shop, &[]).assert_exit(2, &["another relay is reading it"]).await;

    deployment.run("UPDATE outbox_event SET locked_until = {long_ago}").await;

    Worker::start(&shop, &[]).run_briefly().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_of_a_later_version_belongs_to_someone_else() {
    let (deployment, shop, _handler) = with_shop(Database::Sqlite).await;
    Worker::start(&shop, &[]).run_briefly().await;

    for change in ["REPLACE(facts, '\"worker\"', '\"stream\"')", "'state []'"] {
        deployment
            .run(&format!("UPDATE consign_process SET facts = {change} WHERE subject = 'destinations'"))
            .await;
        let before = deployment.lines(RECORD).await;

        Worker::start(&shop, &[]).assert_exit(2, &["this version of consign does not know"]).await;

        assert_eq!(deployment.lines(RECORD).await, before);
    }
    Worker::start(&shop, &["--take-over"]).run_briefly().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_cannot_write_its_record_claims_nothing() {
    let (deployment, shop, handler) = with_shop(Database::Sqlite).await;
    deployment.insert_event("e-1", "Job", "[1]").await;
    deployment
        .run("CREATE TRIGGER deny BEFORE INSERT ON consign_process BEGIN SELECT RAISE(ABORT, 'no'); END")
        .await;

    Worker::start(&shop, &[]).assert_exit(1, &["cannot check whether another inbox"]).await;

    assert!(handler.exchanges().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_worker_waits_for_a_locked_record_until_it_is_asked_to_stop() {
    let (deployment, shop, handler) = with_shop(Database::Postgres).await;
    deployment.insert_event("e-1", "Job", "[1]").await;
    let pool = &deployment.postgres().pool;
    let _lock = pool.begin_with("BEGIN; LOCK TABLE consign_process IN SHARE MODE").await.unwrap();
    let mut worker = Worker::start(&shop, &[]);
    worker.until_logged("cannot check whether another inbox").await;

    worker.request_drain();

    worker.assert_exit(0, &["waiting for the store"]).await;
    assert!(handler.exchanges().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_and_a_signal_are_one_drain() {
    let (deployment, ..) = with_shop(Database::Sqlite).await;
    // A push that gets no answer keeps the drain from ending.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let config =
        write_config(&deployment, &format!("[[consumer]]\nname = 'shop'\npush_to = 'http://{address}/'\n"));
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text.replace("[relay]\n", "[relay]\ndrain_seconds = 60\n")).unwrap();
    deployment.insert_event("e-1", "Job", "[1]").await;
    let mut worker = Worker::start(&config, &[]);
    let receive = async {
        // The relay may first connect only to check the endpoint.
        loop {
            let (connection, _) = listener.accept().await.unwrap();
            if connection.peek(&mut [0]).await.is_ok_and(|bytes| bytes > 0) {
                break connection;
            }
        }
    };
    let push = timeout(WAIT_LIMIT, receive).await.expect("no push has arrived");

    worker.request_drain();
    worker.until_logged("because the worker is stopping").await;
    kill_process(Pid::from_child(&worker.process), Signal::TERM).unwrap();
    worker.until_logged("a second signal exits").await;
    drop(push);

    worker.assert_exit(0, &["relay drained"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_death_of_the_parent_counts_as_a_crash() {
    let (deployment, shop, handler) = with_shop(Database::Sqlite).await;
    deployment.insert_event("e-1", "Job", r#"["hang"]"#).await;
    let mut worker = Worker::start(&shop, &[]);
    deployment.eventually(WAIT_LIMIT, "the push", async || !handler.exchanges().is_empty()).await;

    worker.process.stdin = None;

    worker.assert_exit(1, &["the worker's process has ended"]).await;
    assert_eq!(deployment.lines("SELECT status FROM outbox_event").await, ["SENDING"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_tables_give_one_error_with_both_remedies() {
    const REMEDIES: [&str; 2] = ["run `node worker.js migrate`", "create_tables"];
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let (shop, _handler) = inbox_config(&deployment, "shop").await;
    deployment.run("CREATE TABLE orders (id INT)").await;
    let mut worker = Worker::start(&shop, &[]);
    worker.assert_exit(1, &REMEDIES).await;
    assert_eq!(worker.log().lines().count(), 1, "{}", worker.log());
    let mut probe = Worker::start(&shop, &["--probe=1"]);
    probe.assert_exit(1, &[&REMEDIES[..], &["outbox \"outbox\""]].concat()).await;

    run_command(&["migrate"], &shop).assert_success();
    deployment.run("DROP TABLE consumed_operation").await;
    Worker::start(&shop, &[]).assert_exit(1, &REMEDIES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_delivers_to_one_inbox_only() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let handler = Handler::start().await;
    let inbox =
        |name| format!("[[consumer]]\nname = '{name}'\nevents = ['{name}']\npush_to = '{}'\n", handler.url);

    for sections in [TO_QUEUE.to_owned(), inbox("a") + &inbox("b")] {
        let config = write_config(&deployment, &sections);
        run_command(&["run", "--worker"], &config).assert_rejected(2, &["a worker's config must have"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn init_refuses_the_outbox_of_a_worker_even_under_the_same_name() {
    let (deployment, shop, handler) = with_shop(Database::Sqlite).await;
    Worker::start(&shop, &[]).run_briefly().await;
    let url = handler.url.split('?').next().unwrap();

    // Two services can have the same name, because both the quick starts and `init` propose one.
    for name in ["mail", "shop"] {
        let database = deployment
            .store_url()
            .replace("sqlite:", &format!("sqlite:{}/", deployment.folder.path().display()));
        let config = path_text(&deployment.config);
        let flags = ["--yes", "--database", &database, "--push-to", url, "--name", name, "--config", config];
        let init = run_without_config(&[&["init"], &flags[..]].concat());

        init.assert_stdout(2, &[]);
        assert!(init.mentions("to the worker of the inbox \"shop\""), "{}{}", init.stdout, init.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_names_the_users_command_in_output_and_logs() {
    const COMMAND: &str = r#""C:\My Apps\python" app.py"#;
    let variables = [("CONSIGN_COMMAND", COMMAND), ("CONSIGN_CONFIG", "other.toml")];
    let (deployment, shop, _handler) = with_shop(Database::Sqlite).await;
    deployment.insert_event("e-1", "Job", "[1]").await;
    deployment.run("UPDATE outbox_event SET status = 'DEAD'").await;

    let status = run_with_variables(&["status"], &shop, &variables);
    status.assert_stdout(0, &[&format!("$ {COMMAND} dead list")]);
    assert!(!status.mentions("--config"), "{}", status.stdout);

    deployment.run("DROP TABLE outbox_event").await;
    let failed = run_with_variables(&["run", "--log-format", "json"], &shop, &variables);
    let line: Value = serde_json::from_str(failed.stderr.lines().last().unwrap()).unwrap();
    assert_contains(line["message"].as_str().unwrap(), &[&format!("`{COMMAND} migrate`")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_says_that_no_worker_is_running_instead_of_promising_a_retry() {
    let (deployment, config, _handler) = with_shop(Database::Sqlite).await;
    deployment.insert_event("e-1", "Job", r#"["fail"]"#).await;
    let mut worker = Worker::start(&config, &[]);
    let dashboard = Child::monitored("dashboard", &config, &[("CONSIGN_COMMAND", "node worker.js")]);
    let client = Client::of(&dashboard).await;
    assert!(!client.until("/", "the relay retries them").await.contains("no worker"));

    worker.request_drain();
    worker.assert_exit(0, &[]).await;

    let page = client.until("/", "no worker is running").await;
    assert_eq!(page.matches("notice problem").count(), 1, "{page}");
    let reconcile = client.get("/reconcile?check=shop").await.body;
    assert!(
        reconcile.contains("node worker.js reconcile") && !reconcile.contains("consign reconcile"),
        "{reconcile}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workers_migration_refuses_the_outbox_of_a_relay_and_changes_nothing() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let other = write_config(&deployment, TO_QUEUE);
    set_up(&other);
    deployment.insert_event("e-1", "OrderPaid", "{}").await;
    run_command(&["run", "--until-idle", "--timeout", "2m"], &other).assert_success();
    let (config, _handler) = inbox_config(&deployment, "shop").await;
    let objects = "SELECT COUNT(*) FROM sqlite_master";
    let before = deployment.number(objects).await;
    let migrate = |flags: &[&str]| {
        run_with_variables(&[&["migrate"], flags].concat(), &config, &[("CONSIGN_OWN_OUTBOX_ONLY", "1")])
    };

    migrate(&[]).assert_stderr(2, &["cannot use the outbox", "queue.db"]);

    assert_eq!(deployment.number(objects).await, before);
    migrate(&["--print"]).assert_success();
}
