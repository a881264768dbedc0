//! `topology apply` creates nothing that `doctor` would report as an error.

use consign_testkit::servers::rabbitmq_variables;

use super::topology::{exchange, tasks};
use super::{V3, V4, apply_topology, check_topology, delete_object};
use crate::harness::{Broker, Deployment};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_topology_with_errors_is_refused_and_nothing_of_it_is_created() {
    let bound = |kind: &str, key: &str| {
        exchange(&format!("type = '{kind}'")) + &tasks(&format!("bindings = ['{key}']"))
    };
    let queue = |keys: &str| exchange("") + &tasks(keys);
    let cases = [
        (V4, bound("headers", "CreditLimitReached"), "binding-key-ignored"),
        (V4, bound("direct", "order.*"), "binding-pattern-literal"),
        (V4, queue("type = 'classic', durable = false"), "queue-not-durable"),
        (V4, queue("dead_letter_exchange = 'NAME-dead'"), "exchange-missing"),
        // Only this RabbitMQ version rejects the topology.
        (
            V3,
            queue("type = 'classic', arguments = { x-queue-leader-locator = 'balanced' }"),
            "queue-argument-unsupported",
        ),
    ];
    for (server, topology, code) in cases.into_iter().filter(|case| rabbitmq_variables().contains(&case.0)) {
        let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(server));

        let refused = apply_topology(&deployment, &topology);

        assert!(
            refused.code == 1 && refused.stderr.contains(&format!("[{code}]")),
            "{code}: {}",
            refused.stderr
        );
        let after = check_topology(&deployment, &topology);
        assert!(
            [code, "exchange-missing", "queue-missing"].iter().all(|it| after.codes().contains(it)),
            "{code}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_dead_letter_exchange_that_another_destination_creates_is_no_error() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(V4));
    let topology = "url = 'URL'\nqueue = [{ name = 'NAME-tasks', dead_letter_exchange = 'NAME-dead' }]\n\
                    [destination.other]\ntype = 'rabbitmq'\nurl = 'URL'\nexchange = { name = 'NAME-dead' }";

    let applied = apply_topology(&deployment, topology);

    assert_eq!(applied.code, 0, "{}", applied.stderr);
    delete_object(&deployment, "NAME-tasks").await;
    delete_object(&deployment, "NAME-dead").await;
}
