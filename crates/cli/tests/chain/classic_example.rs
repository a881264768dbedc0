//! Follows `examples/points/README.md`: two services with their own MySQL databases, and RabbitMQ between them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Output;

use consign_testkit::process::isolated;
use sqlx::AssertSqlSafe;

use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT};
use crate::manual::{blocks, shows};

const PAGE: &str = include_str!("../../../../examples/points/README.md");

fn steps() -> Vec<(&'static str, &'static str)> {
    blocks(PAGE.split_once("\n## The same shop in one database\n").unwrap().0)
}

/// Copies the example into the folder of `orders`, with the names of this test's databases and queues.
fn copy_example(orders: &Deployment, points: &Deployment) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/points");
    let url = |database: &str| format!("mysql://root@127.0.0.1:${{MYSQL_PORT}}/{database}?ssl-mode=disabled");
    for file in ["orders.toml", "orders.sql", "points.toml", "points.sql", "order-paid.schema.json"] {
        let text = std::fs::read_to_string(example.join(file))
            .unwrap()
            .replace(&url("orders"), &orders.store_url())
            .replace(&url("points"), &points.store_url())
            .replace("${AMQP_URL}", &orders.broker.url())
            .replace("shop-events", &orders.name)
            .replace("shop-points", &orders.queue_name("points"))
            .replace("shop-dead", &orders.queue_name("dead"));
        orders.write_file(file, &text);
    }
}

fn shell(folder: &Path, command: &str) -> Output {
    let script = format!("consign() {{ '{}' \"$@\"; }}; {command}", env!("CARGO_BIN_EXE_consign"));
    isolated("sh").args(["-ec", &script]).current_dir(folder).output().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn each_order_awards_its_points_once() {
    let orders = Deployment::new(Database::MySql, Broker::RabbitMq4).await;
    let points = Deployment::new(Database::MySql, Broker::Embedded).await;
    copy_example(&orders, &points);
    let folder = orders.folder.path();
    let mut session = orders.mysql_pool().acquire().await.unwrap();
    let mut services = BTreeMap::new();
    let mut balances = Vec::new();
    let waiting = "SELECT COUNT(*) > 0 FROM performance_schema.data_locks
                   WHERE object_schema = DATABASE() AND lock_status = 'WAITING'";

    for (language, code) in steps() {
        match language {
            "sql" => {
                let statements = code.replace(" points.", &format!(" {}.", points.name));
                sqlx::raw_sql(AssertSqlSafe(statements)).execute(&mut *session).await.unwrap();
            }
            "sh" => {
                for line in code.lines() {
                    if let Some(rest) = line.strip_prefix("consign run --config ") {
                        let service = rest.strip_suffix(".toml &").unwrap();
                        let child = Child::monitored("run", &folder.join(format!("{service}.toml")), &[]);
                        child.until_started().await;
                        services.insert(service, child);
                    } else if let Some(service) = line.strip_prefix("kill -9 %?") {
                        if service == "points" {
                            points.until(WAIT_LIMIT, waiting, 1).await;
                        }
                        // A dropped child is killed.
                        drop(services.remove(service).unwrap());
                    } else {
                        let output = shell(folder, line);
                        // A repair exits with 3, because it has found a discrepancy.
                        assert!(matches!(output.status.code(), Some(0 | 3)), "{line} failed: {output:?}");
                    }
                }
            }
            "console" => {
                let (command, expected) = code.strip_prefix("$ ").unwrap().split_once('\n').unwrap();
                let prints =
                    async || shows(&String::from_utf8_lossy(&shell(folder, command).stdout), expected);
                orders.eventually(WAIT_LIMIT, &format!("`{command}` prints\n{expected}"), prints).await;
                balances.push(points.number("SELECT points FROM points_account WHERE user_id = 7").await);
            }
            other => assert_eq!(other, "text"),
        }
    }

    assert_eq!(balances, [100, 100, 150, 100, 150]);
}

#[test]
fn the_chinese_page_has_the_same_steps() {
    assert_eq!(blocks(include_str!("../../../../examples/points/README.zh-CN.md")), steps());
}
