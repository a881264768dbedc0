//! Two services, each with its own database, in which dead letters and conflicts have the same ids.

use std::cell::Cell;
use std::path::Path;

use crate::harness::child::drain;
use crate::harness::command::{
    CommandOutput, run_command, run_json, run_without_config, set_up, until_listed,
};
use crate::harness::config::{BY_ORDER, base_config, points_consumer};
use crate::harness::{Broker, Child, Deployment, QUEUE_FILE, WAIT_LIMIT, assert_contains, path_text};
use crate::web::{Client, quoted};

const THEIR_DASHBOARD: &str = "https://points.test";
const DEAD_LETTERS: &str = "SELECT COUNT(*) FROM consign_dead_delivery";

/// `orders` publishes to the queues `points` and `audit`, and its config names `points`, which reads the second.
struct Services {
    orders: Deployment,
    points: Deployment,
}

impl Services {
    async fn set_up() -> Self {
        let orders = Deployment::on_sqlite_and_embedded().await;
        let points = Deployment::on_sqlite(Broker::Embedded);
        points
            .run("CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL); INSERT INTO points_account VALUES (7, 0)")
            .await;
        points.write_config(&format!(
            "{}[dashboard]\nurl = '{THEIR_DASHBOARD}'\nproxy.from = ['127.0.0.2']\n\
             [destination.main]\ntype = 'embedded'\npath = '{}'\nqueue = [{{ name = 'audit', bindings = ['*'] }}]\n\
             {}expect_rows = 1\n",
            base_config(&points.store_url()),
            path_text(&orders.folder.path().join(QUEUE_FILE)),
            points_consumer("audit", &format!("{BY_ORDER}\nretry_delay_seconds = 0")).replace("points-award", "theirs"),
        ));
        set_up(&points.config);
        orders.append_config(&format!(
            "[reconcile]\nwork_folder = 'work'\ngrace_seconds = 0\nverify_seconds = 1\n\
             [database.points]\nconfig = '{}'",
            path_text(&points.config)
        ));
        Self { orders, points }
    }

    /// Gives both services the dead letter 1 of the event `unreadable`, and the conflict 1 of the event `changed`.
    async fn with_colliding_ids() -> Self {
        let services = Self::set_up().await;
        let Self { orders, points } = &services;
        let processes = [Child::start("run", &orders.config, &[]), services.start_their_consumer()];

        orders.insert_payment("first", 1, 7, 10).await;
        for service in [orders, points] {
            service.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
        }
        orders.insert_payment("changed", 1, 7, 99).await;
        orders.insert_event("unreadable", "OrderPaid", "{}").await;
        services.until_dead_letter_in(&[orders, points]).await;
        for service in [orders, points] {
            service.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
        }

        for process in processes {
            drain(process).await;
        }
        services
    }

    /// Sends healthy events until each service has a dead letter, because a consumer gives up only while others succeed.
    async fn until_dead_letter_in(&self, services: &[&Deployment]) {
        let last_order = Cell::new(100);
        let has_given_up = async || {
            let order = last_order.replace(last_order.get() + 1);
            self.orders.insert_payment(&format!("healthy-{order}"), order, 7, 1).await;
            let applied =
                format!("SELECT COUNT(*) FROM consumed_operation WHERE event_id = 'healthy-{order}'");
            let mut have_all = true;
            for service in services {
                service.until(WAIT_LIMIT, &applied, 1).await;
                have_all &= service.number(DEAD_LETTERS).await == 1;
            }
            have_all
        };
        self.orders.eventually(3 * WAIT_LIMIT, "each service has a dead letter", has_given_up).await;
    }

    fn start_their_consumer(&self) -> Child {
        Child::monitored("consume", &self.points.config, &[])
    }
}

/// Returns the commands between backticks, in their order.
fn commands(text: &str) -> Vec<&str> {
    text.split('`').filter(|part| part.starts_with("consign ")).collect()
}

/// Runs a command as a user would paste it, whose default config is `config`.
fn paste(command: &str, config: &Path) -> CommandOutput {
    let words: Vec<&str> = command.split(' ').skip(1).collect();
    if words.contains(&"--config") { run_without_config(&words) } else { run_command(&words, config) }
}

/// Asserts that the commands in `text` show the records of these consumers, in this order.
#[track_caller]
fn assert_commands_open(text: &str, config: &Path, consumers: &[&str]) {
    let commands = commands(text);
    assert_eq!(commands.len(), consumers.len(), "{text}");
    for (command, consumer) in commands.into_iter().zip(consumers) {
        paste(command, config).assert_stdout(0, &[consumer]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_command_of_trace_and_reconcile_opens_the_record_of_its_own_service() {
    let Services { orders, points } = Services::with_colliding_ids().await;
    let config = &orders.config;

    for event in ["unreadable", "changed"] {
        // With an explicit `--config`, this service's commands repeat it, and the other service's must not.
        let explicit = run_without_config(&["trace", event, "--config", path_text(config)]).stdout;
        assert_commands_open(&explicit, config, &["points-award", "theirs"]);
        let json = run_json(&["trace", event], config, 3)["facts"].to_string();
        assert_commands_open(&json, config, &["points-award", "theirs"]);
    }
    let report = run_command(&["reconcile"], config).stdout;
    assert_commands_open(&report, config, &["points-award", "points-award", "theirs", "theirs"]);

    // Without its row, only the conflicts of the key lead to the event.
    orders.run("DELETE FROM outbox_event WHERE event_id = 'changed'").await;
    let by_key = run_json(&["trace", "order:1:paid"], config, 3)["facts"].to_string();
    assert_commands_open(
        &by_key.replace("`consign purge --sent`", "a purge"),
        config,
        &["points-award", "theirs"],
    );

    points.run("DROP TABLE consumed_operation").await;
    let migrate = format!("`consign migrate --config {}`", path_text(&points.config));
    run_command(&["reconcile"], config).assert_stderr(1, &[&migrate]);
    run_command(&["trace", "first"], config).assert_stdout(3, &[&migrate]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_links_only_to_its_own_dead_letters_and_conflicts() {
    let Services { orders, points } = Services::with_colliding_ids().await;
    assert_eq!(run_command(&["reconcile"], &orders.config).code, 3);
    let dashboard = Child::monitored("dashboard", &orders.config, &[]);
    let client = Client::of(&dashboard).await;
    let their_config = format!("--config {}", path_text(&points.config));
    let records = |page: &str| -> Vec<String> {
        let starts = ["/delivery/", "/conflict/", THEIR_DASHBOARD];
        quoted(page, " href=")
            .into_iter()
            .filter(|link| starts.iter().any(|it| link.starts_with(it)))
            .collect()
    };

    for (event, own, list) in [("unreadable", "/delivery/1", "dead"), ("changed", "/conflict/1", "conflicts")]
    {
        let page = client.get(&format!("/event?id={event}")).await.body;

        assert_eq!(records(&page), [own.to_owned(), format!("{THEIR_DASHBOARD}/{list}")]);
        assert_contains(&page, &[&their_config]);
    }
    assert_contains(&client.get("/event?id=changed").await.body, &["href=\"/event?id=first\""]);

    let check = client.get("/reconcile?check=points/theirs").await.body;
    assert_contains(&check, &[&format!("consign dead show {their_config} delivery:1")]);
    assert_eq!(records(&check), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_file_that_would_open_this_database_is_not_printed() {
    let Services { orders, points } = Services::with_colliding_ids().await;
    // In this folder, the relative URL in the copy names the database of `orders`.
    orders.write_file("copy.toml", &points.read_config());
    let url = format!("sqlite:{}", path_text(&points.folder.path().join("points.db")));
    orders
        .replace_in_config(&format!("{}'", path_text(&points.config)), &format!("copy.toml'\nurl = '{url}'"));

    let trace = run_command(&["trace", "unreadable"], &orders.config).stdout;

    let theirs = commands(&trace)[1];
    assert_eq!(theirs, "consign dead show --config CONFIG_OF_POINTS delivery:1");
    assert_ne!(paste(theirs, &orders.config).code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_producer_names_the_service_whose_consumer_has_failed() {
    let services = Services::set_up().await;
    let Services { orders, points } = &services;
    orders.copy_parsed_config("consign.toml", |config| drop(config.remove("consumer")));
    orders.run("DROP TABLE consign_dead_delivery; DROP TABLE consign_conflict").await;
    let relay = Child::monitored("run", &orders.config, &[]);
    let client = Client::of(&relay).await;
    let _consumer = services.start_their_consumer();
    let status = || run_json(&["status"], &orders.config, 0);
    let has_begun = async || status()["verification"][0]["checked_at"].is_string();
    orders.eventually(WAIT_LIMIT, "the first round of verification", has_begun).await;

    orders.insert_event("unreadable", "OrderPaid", "{}").await;

    services.until_dead_letter_in(&[points]).await;
    let problem = until_listed(&orders.config, "other-service-failures").await;
    run_command(&["status"], &orders.config)
        .assert_stdout(0, &["PROBLEMS: ", "1 event failed in service points"]);
    paste(problem["command"].as_str().unwrap(), &orders.config).assert_stdout(0, &["theirs: 1 dead letter"]);

    let overview = client.until("/", "1 event failed in service points").await;
    for unknowable in ["Applied", "Dead-lettered", "Consumers", "to apply", "Nothing needs attention"] {
        assert!(!overview.contains(unknowable), "{unknowable}: {overview}");
    }
    for list in ["dead", "conflicts"] {
        let page = client.get(&format!("/{list}")).await.body;
        assert_contains(&page, &[&format!("href=\"{THEIR_DASHBOARD}/{list}\""), "own database"]);
        assert!(!page.contains("mood good"), "{page}");
    }
    for record in ["/delivery/1", "/conflict/1"] {
        assert_eq!(client.get(record).await.status(), 404, "{record}");
    }

    run_command(&["dead", "discard", "delivery:1", "--note", "a test"], &points.config).assert_success();
    orders.eventually(WAIT_LIMIT, "the warning has ended", async || status()["verdict"] == "ok").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_of_a_consumer_has_no_numbers_of_its_producer() {
    let services = Services::set_up().await;
    services.points.copy_parsed_config("consign.toml", |config| drop(config.remove("dashboard")));
    let consumer = services.start_their_consumer();

    let overview = Client::of(&consumer).await.until("/", "Applied per second").await;

    for unknowable in ["Published", "Outboxes", "published/s", "in outboxes"] {
        assert!(!overview.contains(unknowable), "{unknowable}: {overview}");
    }
}
