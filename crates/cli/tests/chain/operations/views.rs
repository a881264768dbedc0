//! `status`, `doctor` and the dashboard show the same problems, and are calm again after the printed remedy.

use consign_testkit::servers::closed_port;
use serde_json::Value;

use crate::harness::child::drain;
use crate::harness::command::{CommandOutput, doctor_finding, run_command, run_json, until_listed};
use crate::harness::{Child, Deployment, WAIT_LIMIT};
use crate::web::Client;

const CHECKS: &str = "[reconcile]\nverify_seconds = 1\nwork_folder = 'work'\n[[reconcile.check]]\nname = 'billed'\n\
    left = { table = 'sale', key = '{id}' }\nright = { table = 'bill', key = '{id}' }";
const ALL_TYPES: &str = "event_type = \"*\"";
const ONE_TYPE: &str = "event_type = \"OrderPaid\"";

struct System {
    relay: Child,
    deployment: Deployment,
    pages: Client,
}

#[tokio::test(flavor = "multi_thread")]
async fn all_views_agree_on_ten_faults_and_are_calm_after_the_printed_remedies() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("CREATE TABLE sale (id INT PRIMARY KEY); CREATE TABLE bill (id INT PRIMARY KEY)").await;
    deployment.replace_in_config(ALL_TYPES, ONE_TYPE);
    deployment.append_config(CHECKS);
    let relay = Child::monitored("relay", &deployment.config, &[]);
    let system = System { pages: Client::of(&relay).await, deployment, relay };

    let consumer = system.lose_a_message().await;
    system.pause("--destination", "main").await;
    system.pause("--consumer", "points-award").await;
    system.give_up_an_event().await;
    system.give_up_a_message().await;
    system.send_a_conflict().await;
    system.fail_the_only_message().await;
    system.write_an_event_without_a_route().await;
    system.leave_a_sale_unbilled().await;
    drain(consumer).await;
    system.drop_a_table().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_verdict_is_not_ok_while_work_waits_and_nothing_runs() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let config = &deployment.config;
    let verdict = || run_json(&["status"], config, 0)["verdict"].take();
    assert_eq!(verdict(), "ok");

    deployment.insert_payment("e-1", 1, 7, 10).await;
    assert_ne!(verdict(), "ok");

    let relay = Child::start("relay", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    drain(relay).await;
    assert_eq!(verdict(), "waiting");

    run_command(&["run", "--until-idle"], config).assert_success();
    assert_eq!(verdict(), "ok");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn events_without_a_leader_are_a_problem_at_once() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let config = &deployment.config;
    deployment.switch_mode("exclusive").await;
    deployment.insert_payment("e-1", 1, 7, 10).await;

    run_command(&["status"], config).assert_stdout(0, &["PROBLEMS: 1 error", "\n  $ consign run\n"]);
    assert_eq!(doctor_finding(config, "relay-not-running").unwrap()["severity"], "warning");

    run_command(&["run", "--until-idle"], config).assert_success();
    run_command(&["status"], config).assert_stdout(0, &["OK: no problem found"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_relay_that_cannot_reach_its_broker_is_not_reported_as_stopped() {
    let deployment = Deployment::on_postgres_and_embedded().await;
    let config = &deployment.config;
    deployment.write_config(&format!(
        "store.url = '{}'\nrelay.mode = 'exclusive'\n[[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [destination.main]\ntype = 'rabbitmq'\nurl = 'amqp://guest:guest@127.0.0.1:{}/%2f'\n",
        deployment.store_url(),
        closed_port()
    ));
    run_command(&["migrate"], config).assert_success();
    deployment.insert_payment("e-1", 1, 7, 10).await;
    until_listed(config, "relay-not-running").await;

    let _relay = Child::monitored("relay", config, &[]);
    until_listed(config, "destination-unavailable").await;

    let status = run_json(&["status"], config, 0);
    assert!(status["outbox"][0]["owner"].is_null(), "{status}");
    assert!(!status["runtime_problems"].to_string().contains("consign run"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verification_that_fails_is_a_problem() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config("[reconcile]\nverify_seconds = 1");
    deployment.run("DROP TABLE consumed_operation").await;
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.insert_payment("e-1", 1, 7, 10).await;

    let problem = until_listed(&deployment.config, "events-unverified").await;

    assert_eq!(problem["subject"]["name"], "points-award");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_config_of_a_producer_is_a_problem_and_has_a_metric() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!(
        "[database.shop]\nconfig = 'absent.toml'\nurl = '{}'",
        deployment.store_url()
    ));
    let relay = Child::monitored("relay", &deployment.config, &[]);

    until_listed(&deployment.config, "events-unverified").await;
    relay.until_metric("consign_verified_timestamp_seconds", "shop", |time| time == 0).await;
}

/// The faults, each with its remedy.
impl System {
    /// Returns the consumer, which it starts after the loss.
    async fn lose_a_message(&self) -> Child {
        let Self { deployment, pages, .. } = self;
        let has_begun = async || self.status()["verification"][0]["checked_at"].is_string();
        deployment.eventually(WAIT_LIMIT, "the first round of verification", has_begun).await;
        deployment.insert_payment("lost", 1, 7, 10).await;
        deployment.until_sent(WAIT_LIMIT, 1).await;
        deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;
        let consumer = Child::start("consume", &deployment.config, &[]);

        let problem = self.until_shown("events-not-applied").await;
        let command = problem["command"].as_str().unwrap();
        for page in ["/reconcile", "/reconcile?check=points-award"] {
            assert!(!pages.until(page, command).await.contains("No discrepancies"), "{page}");
        }

        // The command prints a plan, which the operator confirms.
        self.run(&format!("{command} --yes --allow other-readers"));
        self.until_calm("events-not-applied").await;
        assert_eq!(deployment.points(7).await, 10);
        consumer
    }

    async fn pause(&self, flag: &str, name: &str) {
        self.run(&format!("consign pause {flag} {name}")).assert_success();
        self.run_next_command(&self.until_shown("paused").await).assert_success();
        self.until_calm("paused").await;
    }

    async fn give_up_an_event(&self) {
        let insert = r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at, created_at)
            VALUES ('given-up', 2, 'OrderPaid', '{"orderId":2,"userId":7,"amount":1}', 'DEAD', {now}, {now})"#;
        self.deployment.run(insert).await;
        self.fix_first_listed(&self.until_shown("events-dead").await);
        self.until_calm("events-dead").await;
    }

    async fn give_up_a_message(&self) {
        self.deployment.dead_letter_orders(3..=3).await;
        let problem = self.until_shown("messages-dead").await;
        self.deployment.run("INSERT INTO points_account VALUES (55, 0)").await;
        self.fix_first_listed(&problem);
        self.until_calm("messages-dead").await;
    }

    async fn send_a_conflict(&self) {
        self.deployment.insert_payment("other-amount", 1, 7, 999).await;
        self.fix_first_listed(&self.until_shown("conflicts-open").await);
        self.until_calm("conflicts-open").await;
    }

    async fn fail_the_only_message(&self) {
        self.deployment.insert_payment("no-account", 4, 56, 10).await;
        let problem = self.until_shown("delivery-held").await;
        assert!(self.run_next_command(&problem).mentions("stored for a retry"));
        self.deployment.run("INSERT INTO points_account VALUES (56, 0)").await;
        self.until_calm("delivery-held").await;
    }

    async fn write_an_event_without_a_route(&self) {
        self.deployment.insert_event("unrouted", "OrderShipped", "{}").await;
        let problem = self.until_shown("events-without-route").await;
        assert!(self.run_next_command(&problem).mentions("OrderShipped"));
        // This route does not lead to the consumer, so its verification goes on.
        self.deployment.append_config("\n[[route]]\nevent_type = 'OrderShipped'\ndestination = 'main'\n");
        self.relay.send_sighup();
        self.until_calm("events-without-route").await;
    }

    async fn leave_a_sale_unbilled(&self) {
        self.deployment.run("INSERT INTO sale VALUES (1)").await;
        self.run("consign reconcile --check billed --grace 0s");
        let problem = self.until_shown("check-discrepancies").await;
        self.deployment.run("INSERT INTO bill VALUES (1)").await;
        self.run_next_command(&problem).assert_success();
        self.until_calm("check-discrepancies").await;
    }

    /// `doctor` has a more exact check of its own for this fault.
    async fn drop_a_table(&self) {
        self.deployment.run("DROP TABLE consign_conflict").await;
        let problem = self.until_shown_as("lookup-failed", "inbox-table-missing").await;
        assert_eq!(self.status()["verdict"], "unknown");
        self.run_next_command(&problem).assert_success();
        self.until_calm("inbox-table-missing").await;
    }
}

/// The views.
impl System {
    fn run(&self, command: &str) -> CommandOutput {
        let words: Vec<&str> = command.strip_prefix("consign ").unwrap().split(' ').collect();
        run_command(&words, &self.deployment.config)
    }

    fn status(&self) -> Value {
        run_json(&["status"], &self.deployment.config, 0)
    }

    fn run_next_command(&self, problem: &Value) -> CommandOutput {
        self.run(problem["command"].as_str().unwrap())
    }

    /// Runs the command in the problem's fix, with the first id that its next command lists.
    fn fix_first_listed(&self, problem: &Value) {
        let list = self.run_next_command(problem).stdout;
        let id = list.lines().nth(1).and_then(|row| row.split_whitespace().next()).expect(&list);
        let fix = problem["fix"].as_str().unwrap().split('`').nth(1).unwrap();
        self.run(&fix.replace("ID", id)).assert_success();
    }

    async fn until_shown(&self, code: &str) -> Value {
        self.until_shown_as(code, code).await
    }

    /// Waits until every view shows the problem, and returns its entry in `status`.
    async fn until_shown_as(&self, code: &str, finding: &str) -> Value {
        let config = &self.deployment.config;
        let overview = self.pages.until("/", &format!(" {code} ")).await;
        assert!(!overview.contains("Nothing needs attention"), "{code}");
        self.pages.until("/doctor", &format!(">{finding}<")).await;
        assert!(doctor_finding(config, finding).is_some(), "{code}");
        let problem = until_listed(config, code).await;

        let text = self.run("consign status");
        text.assert_stdout(0, &[&format!("\n  $ {}\n", problem["command"].as_str().unwrap())]);
        let fits = text.stdout.lines().all(|line| line.len() <= 100);
        assert!(fits && !text.stdout.starts_with("OK"), "{}", text.stdout);
        problem
    }

    async fn until_calm(&self, finding: &str) {
        let Self { deployment, pages, .. } = self;
        pages.until("/", "Nothing needs attention").await;
        deployment.eventually(WAIT_LIMIT, "status is calm", async || self.status()["verdict"] == "ok").await;
        assert_eq!(doctor_finding(&deployment.config, finding), None);
        let is_gone = async || !pages.get("/doctor").await.body.contains(&format!(">{finding}<"));
        deployment.eventually(WAIT_LIMIT, "the Doctor page is calm", is_gone).await;
    }
}
