//! Topologies that other applications declared: all commands report the same findings, and the fixes work.

use std::path::PathBuf;

use consign_amqp::{ExchangeDeclaration, FieldTable, QueueDeclaration};
use serde_json::Value;

use crate::harness::command::run_command;
use crate::harness::rabbitmq::connect;
use crate::harness::{Broker, Deployment, assert_contains};

const CONSUMER: &str = r#"
    [[consumer]]
    name = "tasks"
    source = "main"
    queue = "QUEUE"
    key = "task:{id}"
    compare = []
    bind.id = { pointer = "/id", type = "integer" }
    [[consumer.statement]]
    sql = "INSERT INTO sms_message (order_id, user_id, event_type) VALUES (:id, 1, 'task')"
"#;

fn config(deployment: &Deployment, destination: &str, rest: &str) -> PathBuf {
    let text = format!(
        "[store]\nurl = \"{}\"\n[destination.main]\ntype = \"rabbitmq\"\nurl = \"{}\"\n{destination}\n{rest}",
        deployment.store_url(),
        Broker::RabbitMq4.url()
    );
    deployment.write_file("topology.toml", &text.replace("QUEUE", &format!("{}-points", deployment.name)))
}

/// Returns the error codes in the output of `doctor`, `topology check` or `consume --check`.
fn errors(document: &Value) -> Vec<String> {
    let lines = document["checks"].as_array().cloned().unwrap_or_else(|| vec![document.clone()]);
    let findings = lines.iter().flat_map(|line| line["findings"].as_array().cloned().unwrap_or_default());
    let errors = findings.filter(|finding| finding["severity"] == "error");
    errors.map(|finding| finding["code"].as_str().unwrap().to_owned()).collect()
}

/// celery/kombu#824, MassTransit/MassTransit#3464, codalab/codabench#1473.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn all_commands_agree_about_a_queue_with_arguments_and_its_fix_satisfies_them_all() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    let channel = connect(Broker::RabbitMq4).await.open_channel().await.unwrap();
    let arguments = FieldTable::new().with("x-max-priority", 10);
    let queue = format!("{}-points", deployment.name);
    channel.queue_declare(&queue, &QueueDeclaration::durable(arguments)).await.unwrap();
    let declared = |further: &str| {
        config(
            &deployment,
            &format!("queue = [{{ name = \"QUEUE\", type = \"classic\"{further} }}]"),
            CONSUMER,
        )
    };
    let looks: [&[&str]; 3] =
        [&["doctor", "--json"], &["topology", "check", "--json"], &["consume", "--check", "--json"]];

    let plain = declared("");
    for look in looks {
        let output = run_command(look, &plain);
        assert_eq!(errors(&output.json()), ["queue-differs"], "{look:?}: {}", output.stdout);
        assert_contains(&output.stdout, &[r#"write arguments = { \"x-max-priority\" = 10 }"#]);
        assert!(!output.stdout.contains("delete it"), "{}", output.stdout);
    }
    run_command(&["topology", "apply"], &plain)
        .assert_stderr(1, &[r#"write arguments = { "x-max-priority" = 10 }"#]);

    for fix in [", arguments = { \"x-max-priority\" = 10 }", ", declared_elsewhere = true"] {
        let mended = declared(fix);
        for look in looks {
            let output = run_command(look, &mended);
            assert_eq!((errors(&output.json()), output.code), (vec![], 0), "{look:?}: {}", output.stdout);
        }
        run_command(&["topology", "apply"], &mended).assert_success();
        let text = std::fs::read_to_string(&mended).unwrap();
        run_command(
            &["consume", "--check"],
            &deployment.write_file("start.toml", &format!("{text}\n[setup]\non_start = true\n")),
        )
        .assert_success();
    }
}

/// Other teams own the queues, and possibly the exchange.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn doctor_has_no_queue_findings_for_a_service_that_only_publishes() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    let channel = connect(Broker::RabbitMq4).await.open_channel().await.unwrap();
    let exchange = ExchangeDeclaration::durable("topic");
    channel.exchange_declare(&deployment.name, &exchange).await.unwrap();
    for external in ["", ", declared_elsewhere = true"] {
        let exchange = format!("exchange = {{ name = \"{}\"{external} }}", deployment.name);
        let route = "[[route]]\nevent_type = \"*\"\ndestination = \"main\"\n";
        let config = config(&deployment, &exchange, route);
        run_command(&["migrate"], &config).assert_success();

        let output = run_command(&["doctor", "--json"], &config);

        assert_eq!(errors(&output.json()), Vec::<String>::new(), "{}", output.stdout);
    }
}
