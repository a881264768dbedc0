//! Runs the code blocks of the tutorial and the guides as a reader would, and checks the output that they show.
//!
//! A `toml` block is saved as `consign.toml`, or appended to it if it starts with a consumer. `sh` and `sql` blocks run
//! once, and a block that ends in `consign run` first stops the previous process. In a `console` block, each command
//! after `$ ` is repeated until it prints the lines below it, in which `...` stands for any text. The output of
//! `consign status` must be shown whole, and may differ only in its ages.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use consign_testkit::process::isolated;
use consign_testkit::waiting::poll;

use crate::harness::command::run_command;
use crate::harness::config::catch_all_config;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};

const README: &str = include_str!("../../../../README.md");
const CHINESE_README: &str = include_str!("../../../../README.zh-CN.md");
pub const POLLER_GUIDE: &str = include_str!("../../../../docs/guides/replace-your-poller.md");
const RABBITMQ_GUIDE: &str = include_str!("../../../../docs/guides/rabbitmq.md");
const TUTORIAL: &str = include_str!("../../../../docs/tutorial.md");

/// The language and the content of each fenced code block.
pub fn blocks(page: &str) -> Vec<(&str, &str)> {
    page.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap()).collect()
}

/// Whether `output` contains the `expected` text, ignoring the widths of columns.
pub fn shows(output: &str, expected: &str) -> bool {
    let words = |text: &str| format!(" {} ", text.split_whitespace().collect::<Vec<_>>().join(" "));
    let output = words(output);
    let mut pieces = expected.split("...").filter(|piece| !piece.trim().is_empty()).map(words);
    let rest =
        pieces.try_fold(output.as_str(), |rest, piece| Some(&rest[rest.find(&piece)? + piece.len() - 1..]));
    rest.is_some()
}

/// Returns the words of an output, without its numbers of seconds.
fn stable_words(output: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for word in output.split_whitespace() {
        if matches!(word, "s" | "s,") {
            words.pop();
        }
        words.push(word);
    }
    words
}

/// Follows a page in the deployment's folder, and returns the number of outputs that it checked.
pub async fn follow(page: &str, deployment: &Deployment, environment: &[(&str, &str)]) -> usize {
    let folder = deployment.folder.path();
    let programs = Path::new(env!("CARGO_BIN_EXE_consign")).parent().unwrap();
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let shell = |script: &str| -> Output {
        let mut shell = isolated("sh");
        shell.args(["-ec", script]).current_dir(folder).env("PATH", &path).envs(environment.iter().copied());
        shell.output().unwrap()
    };
    let config = folder.join("consign.toml");
    let mut running: Option<Child> = None;
    let mut checked = 0;
    for (language, code) in blocks(page) {
        match language {
            "toml" if code.starts_with("[[consumer]]") => {
                std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + code).unwrap();
            }
            "toml" => std::fs::write(&config, code).unwrap(),
            "sql" => deployment.run(code).await,
            "sh" => {
                let before_run = code.strip_suffix("consign run\n");
                if let Some(mut previous) = running.take_if(|_| before_run.is_some()) {
                    previous.drain(WAIT_LIMIT).await;
                }
                let output = shell(before_run.unwrap_or(code));
                assert!(output.status.success(), "{code} failed: {output:?}");
                if before_run.is_some() {
                    let program = Child::monitored("run", &config, environment);
                    program.until_started().await;
                    running = Some(program);
                }
            }
            "console" => {
                for session in format!("\n{code}").split("\n$ ").skip(1) {
                    let (command, expected) = session.split_once('\n').unwrap();
                    let output = || String::from_utf8_lossy(&shell(command).stdout).into_owned();
                    let prints = async || {
                        let is_shown = if command == "consign status" {
                            stable_words(&output()) == stable_words(expected)
                        } else {
                            shows(&output(), expected)
                        };
                        is_shown.then_some(())
                    };
                    let printed = poll(WAIT_LIMIT, Duration::from_millis(300), prints).await;
                    assert!(
                        printed.is_some(),
                        "the page shows\n{expected}\nbut `{command}` prints\n{}",
                        output()
                    );
                    checked += 1;
                }
            }
            "text" => {}
            other => panic!("cannot run a code block of the language {other:?}"),
        }
    }
    checked
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_tutorial_prints_what_it_shows() {
    let deployment = Deployment::unmigrated().await;

    let checked = follow(TUTORIAL, &deployment, &[("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")]).await;

    assert_eq!(checked, TUTORIAL.matches("\n$ ").count());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ and the sqlite3 program (--full)"]
async fn the_guide_on_replacing_a_poller_prints_what_it_shows() {
    // `examples/frameworks` tests the recipes.
    let (steps, _) = POLLER_GUIDE.split_once("\n## Recipes\n").unwrap();
    let deployment = Deployment::on_sqlite(Broker::RabbitMq4);
    let broker = deployment.broker.url();
    let queue = deployment.queue_name("audit");
    let poller = deployment.write_file("poller.toml", &catch_all_config(&deployment, &broker, ""));
    run_command(&["topology", "apply"], &poller).assert_success();

    let checked = follow(&steps.replace("shop-orders", &queue), &deployment, &[("AMQP_URL", &broker)]).await;

    assert_eq!(checked, steps.matches("\n$ ").count());
    let received = RabbitMqClient::open(deployment.broker).await.take(&queue).await.unwrap();
    assert_eq!(received.body, br#"{"orderId": 42}"#);
    let config = deployment.read_config();
    let (_, excerpt) = blocks(POLLER_GUIDE).into_iter().find(|(language, _)| *language == "text").unwrap();
    assert!(excerpt.lines().all(|line| config.contains(line)), "{config}");
}

/// Follows the guide in an empty database. `schema` is the SQL expression for the connection's schema.
async fn follow_rabbitmq_guide(database: Database, schema: &str) {
    let deployment = Deployment::new(database, Broker::RabbitMq).await;
    // Tests share the broker, so the exchange and the queue need names of their own.
    let page = RABBITMQ_GUIDE
        .replace("shop-events", &deployment.name)
        .replace("billing-dead", &deployment.queue_name("dead"))
        .replace("billing", &deployment.queue_name("points"));
    let database = deployment.store_url();
    let broker = Broker::RabbitMq.url();

    let checked = follow(&page, &deployment, &[("DATABASE_URL", &database), ("AMQP_URL", &broker)]).await;

    assert_eq!(checked, RABBITMQ_GUIDE.matches("\n$ ").count());
    assert_eq!(deployment.count_status("SENT").await, 1);
    assert_eq!(deployment.lines("SELECT CONCAT(order_id, '') FROM invoices").await, ["42"]);

    let tables =
        format!("SELECT CONCAT(table_name, '') FROM information_schema.tables WHERE table_schema = {schema}");
    let tables = deployment.lines(&tables).await;
    let created: BTreeSet<_> = tables.iter().map(String::as_str).filter(|name| *name != "invoices").collect();
    let reference = include_str!("../../../../docs/reference/tables.md");
    let (_, named) = blocks(reference).into_iter().find(|(language, _)| *language == "text").unwrap();
    assert_eq!(created, named.split_whitespace().collect::<BTreeSet<_>>());
    assert!(README.contains(&format!("**{} tables**", created.len())));
    assert!(CHINESE_README.contains(&format!("**{} 张表**", created.len())));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_rabbitmq_guide_runs_as_written_on_mysql() {
    follow_rabbitmq_guide(Database::MySql, "DATABASE()").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ (--full)"]
async fn the_rabbitmq_guide_runs_as_written_on_postgres() {
    follow_rabbitmq_guide(Database::Postgres, "current_schema()").await;
}

/// Returns the bold start of each list item below a heading.
fn bold_items<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
    let items = section.lines().filter_map(|line| line.strip_prefix("- **")?.split_once("**"));
    items.map(|(bold, _)| bold.trim_end_matches('.')).collect()
}

/// Returns the first cell of each row of the table whose header begins with "Promise".
fn promises(page: &str) -> Vec<&str> {
    let rows = page.lines().skip_while(|line| !line.starts_with("| Promise |")).skip(2);
    rows.map_while(|row| row.split('|').nth(1)).map(str::trim).collect()
}

#[test]
fn the_manual_makes_the_promises_of_the_tested_table() {
    let tested = promises(include_str!("../../../../docs/internals/guarantees.md"));
    let main_promises = &tested[..3];

    assert_eq!(promises(include_str!("../../../../docs/limits.md")), tested);
    assert_eq!(bold_items(README, "Promises"), main_promises);
    assert_eq!(bold_items(CHINESE_README, "承诺").len(), main_promises.len());
}

#[test]
fn the_readme_quotes_the_tested_quick_start() {
    let (_, code) = blocks(README).into_iter().find(|(language, _)| *language == "python").unwrap();

    assert!(include_str!("../../../../examples/python/quickstart/sales.py").contains(code), "{code}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ (--full)"]
async fn doctor_has_no_warning_for_the_first_config_of_a_guide() {
    for (guide, page) in [
        ("rabbitmq", RABBITMQ_GUIDE),
        ("ordering", include_str!("../../../../docs/behaviour/order.md")),
        ("postgres", include_str!("../../../../docs/guides/postgres.md")),
        ("sql-consumers", include_str!("../../../../docs/guides/sql-consumers.md")),
    ] {
        let deployment = Deployment::new(Database::Postgres, Broker::RabbitMq4).await;
        deployment.run("CREATE TABLE accounts (user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
        let config = blocks(page)[0].1;
        assert!(
            config.contains("[destination.main]"),
            "{guide} must use the name that `consign init` writes"
        );
        let replacements = [
            ("${DATABASE_URL}", deployment.store_url()),
            ("sqlite:shop.db", deployment.store_url()),
            ("${AMQP_URL}", deployment.broker.url()),
            ("shop-events", deployment.name.clone()),
            ("billing-dead", deployment.queue_name("dead")),
            ("billing", deployment.queue_name("points")),
        ];
        deployment.write_config(
            &replacements.iter().fold(config.to_owned(), |text, (old, new)| text.replace(old, new)),
        );

        assert_eq!(crate::init::complaints(&deployment.config), [""; 0], "{guide}");
    }
}

#[test]
fn sample_output_matches_whole_words_in_order() {
    assert!(shows("name new\noutbox  1 0\n", "name ...\noutbox 1 ..."));
    assert!(!shows("10 errors", "...\n0 errors") && !shows("7|1000", "7|100") && !shows("b a", "a ... b"));
}
