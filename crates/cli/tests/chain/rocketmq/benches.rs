//! `consign bench` on RocketMQ: results, cleanup and errors.

use serde_json::Value as Json;

use crate::harness::command::{run_command, run_json};
use crate::harness::config::{catch_all_config, section_mut};
use crate::harness::{Broker, Deployment};

fn bench(deployment: &Deployment, arguments: &[&str]) -> Json {
    run_json(&[&["bench"], arguments].concat(), &deployment.config, 0)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and RocketMQ (--full)"]
async fn the_transaction_bench_sends_each_message_once_and_cleans_up() {
    const TRANSACTIONS: u64 = 400;
    const WARM_UP: u64 = 200;
    let deployment = Deployment::prepared_on_rocketmq().await;
    let count = TRANSACTIONS.to_string();

    let figures = bench(
        &deployment,
        &["transaction", "--transactions", &count, "--concurrency", "4", "--connections", "2"],
    );

    for (key, wanted) in [
        ("transactions", TRANSACTIONS),
        ("concurrency", 4),
        ("connections", 2),
        ("committed", TRANSACTIONS + WARM_UP),
        ("delivered", TRANSACTIONS + WARM_UP),
        ("lost", 0),
        ("unfounded", 0),
    ] {
        assert_eq!(figures[key], wanted, "{key}: {figures}");
    }
    let number = |key: &str| figures[key].as_f64().unwrap_or_else(|| panic!("{key}: {figures}"));
    assert!(number("local_per_second") > 0.0 && number("producer_per_second") > 0.0, "{figures}");
    assert!(number("ratio_to_local") > 0.0, "{figures}");
    for side in ["local", "producer"] {
        let half = number(&format!("{side}_p50_ms"));
        let most = number(&format!("{side}_p99_ms"));
        assert!(half > 0.0 && half <= most, "{figures}");
    }
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_transaction").await, 0, "markers");
    let own = "SELECT COUNT(*) FROM information_schema.tables
               WHERE table_schema = DATABASE() AND table_name LIKE 'consign_bench%'";
    assert_eq!(deployment.number(own).await, 0, "tables");
    let name = format!("consign_bench_transaction_{}", deployment.name);
    for broker in deployment.rocketmq_admin().masters().await.unwrap() {
        assert_eq!(deployment.rocketmq_admin().topic(&broker.address, &name).await.unwrap(), None);
        assert_eq!(deployment.rocketmq_admin().group(&broker.address, &name).await.unwrap(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and RocketMQ (--full)"]
async fn the_transaction_bench_reports_missing_prerequisites() {
    let bare = Deployment::rocketmq_example(|table| drop(table.remove("transaction"))).await;
    let unnamed = Deployment::rocketmq_example(|table| {
        section_mut(section_mut(table, "destination"), "points").remove("name_servers");
        // Without this setup step, nothing creates the topics.
        section_mut(table, "setup").insert("on_start".into(), false.into());
    })
    .await;
    let rabbitmq = bare.write_file("rabbitmq.toml", &catch_all_config(&bare, &Broker::RabbitMq.url(), ""));
    for (config, fix) in [
        (&bare.config, "add a section [transaction] to the config and run `consign migrate`"),
        (&unnamed.config, "destination points has no name_servers: add them"),
        (&rabbitmq, "no destination is of type rocketmq"),
    ] {
        let ended = run_command(&["bench", "transaction"], config);

        assert_eq!((ended.code, ended.stdout.as_str()), (1, ""), "{}", ended.stderr);
        assert!(ended.stderr.contains(fix), "{fix:?} is not in {}", ended.stderr);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and RocketMQ (--full)"]
async fn benches_that_consume_reject_rocketmq() {
    let deployment = Deployment::rocketmq_example(|_| {}).await;

    for what in ["consume", "latency", "order"] {
        let ended = run_command(&["bench", what], &deployment.config);

        assert_eq!((ended.code, ended.stdout.as_str()), (1, ""), "{}", ended.stderr);
        let words = format!(
            "destination points is of type rocketmq, and bench {what} measures RabbitMQ and Kafka only"
        );
        assert!(ended.stderr.contains(&words), "{words:?} is not in {}", ended.stderr);
        assert!(ended.stderr.contains("bench relay and bench transaction measure RocketMQ"));
    }
}
