//! `topology apply` creates nothing that `doctor` would report as an error.

use consign_testkit::servers::rabbitmq_variables;

use super::topology::{exchange, tasks};
use super::{Site, V3, V4};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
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
        let site = Site::on(server);

        let refused = site.apply(&topology);

        assert!(
            refused.code == 1 && refused.stderr.contains(&format!("[{code}]")),
            "{code}: {}",
            refused.stderr
        );
        let after = site.check(&topology);
        assert!(
            [code, "exchange-missing", "queue-missing"].iter().all(|it| after.codes().contains(it)),
            "{code}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ"]
async fn a_dead_letter_exchange_that_another_destination_creates_is_no_error() {
    let site = Site::on(V4);
    let topology = "url = 'URL'\nqueue = [{ name = 'NAME-tasks', dead_letter_exchange = 'NAME-dead' }]\n\
                    [destination.other]\ntype = 'rabbitmq'\nurl = 'URL'\nexchange = { name = 'NAME-dead' }";

    let applied = site.apply(topology);

    assert_eq!(applied.code, 0, "{}", applied.stderr);
    site.delete("NAME-tasks").await;
    site.delete("NAME-dead").await;
}
