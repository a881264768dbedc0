//! Fixes for RabbitMQ connection failures, and for objects that other applications declared.

use consign_amqp::{Connection, ExchangeDeclaration, FieldTable, QueueDeclaration};
use consign_testkit::servers::{closed_port, rabbitmq_variables};

use super::{V3, V4, apply_topology, check_topology, delete_object, force_topology, open_channel};
use crate::harness::{Broker, Deployment, environment};

/// A topology without a finding.
const PLAIN: &str = r#"queue = [{ name = "NAME-tasks", delivery_limit = -1 }]"#;

/// Both `topology check` and `topology apply` name the fix for each kind of connection failure.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn an_unreachable_broker_is_reached_after_the_fix() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(V4));
    let broker_url = deployment.broker.url();
    let (scheme_and_user, address) = broker_url.split_once('@').unwrap();
    let (host, _) = address.split_once('/').unwrap();
    let closed = format!("{scheme_and_user}@127.0.0.1:{}/%2f", closed_port());
    let wrong_password = format!("amqp://guest:wrong@{host}/%2f");
    let nowhere = format!("{scheme_and_user}@{host}/nowhere");
    let cases = [
        (closed, "start the broker, or correct its address"),
        (wrong_password, "correct the user or the password"),
        (nowhere, "create the virtual host or correct its name"),
        (deployment.broker.url().replace("amqp://", "amqps://"), "or use the broker's TLS port"),
    ];
    for (url, says) in cases {
        let wrong = format!("url = \"{url}\"\n{PLAIN}");

        let checked = check_topology(&deployment, &wrong);
        let applied = apply_topology(&deployment, &wrong);

        assert!(checked.fixes("broker-unreachable")[0].contains(says), "{:#?}", checked.problems);
        applied.assert_stderr(1, &[says]);
    }
    assert_eq!(apply_topology(&deployment, PLAIN).code, 0);
    assert_eq!(check_topology(&deployment, PLAIN).codes(), Vec::<&str>::new());
    delete_object(&deployment, "NAME-tasks").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_broker_with_a_private_ca_is_reached_after_the_fix() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMqAt("CONSIGN_TEST_RABBITMQ4_TLS_URL"));
    let authority = environment("CONSIGN_TEST_TLS_CA");

    let before = check_topology(&deployment, "");
    let after = check_topology(&deployment, &format!("tls_ca_file = \"{authority}\""));

    let fix = before.fixes("broker-unreachable")[0];
    assert!(fix.starts_with("correct the certificates (tls_ca_file"), "{fix}");
    assert_eq!(after.codes(), Vec::<&str>::new());
}

/// RabbitMQ's own tools give the timeout in milliseconds.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn the_fix_converts_a_timeout_from_milliseconds_to_seconds() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(V4));
    let checked = |timeout: &str| {
        let text = format!("url = \"URL?connection_timeout={timeout}\"");
        check_topology(&deployment, &text)
    };

    assert!(checked("30000").fixes("connection-timeout-unit")[0].starts_with("write connection_timeout=30,"));
    assert_eq!(checked("30").codes(), Vec::<&str>::new());
}

/// Covers an exclusive queue, a server-named queue and an auto-delete queue.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn queues_of_other_programs_can_be_used_after_the_fix() {
    const FIX: &str = "ask its owner to declare it without exclusive";
    for &server in rabbitmq_variables() {
        let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(server));
        let owner = Connection::open(&deployment.broker.url().parse().unwrap()).await.unwrap();
        let channel = owner.open_channel().await.unwrap();
        let theirs = |exclusive| QueueDeclaration {
            durable: true,
            exclusive,
            auto_delete: true,
            arguments: FieldTable::new(),
        };
        let tasks = format!("{}-tasks", deployment.name);
        let external = r#"queue = [{ name = "NAME-tasks", declared_elsewhere = true }]"#;

        channel.queue_declare(&tasks, &theirs(true)).await.unwrap();
        let exclusive = check_topology(&deployment, external);
        let refused = apply_topology(&deployment, external);
        channel.queue_delete(&tasks, false, true).await.unwrap();
        channel.queue_declare(&tasks, &theirs(false)).await.unwrap();
        let shared = check_topology(&deployment, external);
        let fleeting = check_topology(&deployment, r#"queue = [{ name = "NAME-tasks", type = "classic" }]"#);

        assert!(exclusive.fixes("queue-exclusive")[0].contains(FIX), "{server}: {:#?}", exclusive.problems);
        assert!(refused.stderr.contains(FIX), "{server}: {}", refused.stderr);
        assert_eq!(shared.codes(), Vec::<&str>::new(), "{server}");
        assert!(fleeting.fixes("queue-differs")[0].starts_with("set declared_elsewhere = true"), "{server}");

        let named = channel.queue_declare("", &theirs(false)).await.unwrap().name;
        let reserved =
            check_topology(&deployment, &format!("queue = [{{ name = \"{named}\", type = \"classic\" }}]"));
        let theirs = check_topology(
            &deployment,
            &format!("queue = [{{ name = \"{named}\", declared_elsewhere = true }}]"),
        );

        let fixes = reserved.fixes("not-comparable");
        assert!(fixes[0].contains("set declared_elsewhere = true"), "{server}: {:#?}", reserved.problems);
        assert_eq!(theirs.codes(), Vec::<&str>::new(), "{server}");
        delete_object(&deployment, "NAME-tasks").await;
        channel.queue_delete(&named, false, false).await.unwrap();
    }
}

/// Before RabbitMQ 4.0, a delivery limit of -1 drops a message at its first requeue, e.g. after a downgrade.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ 3 (--full)"]
async fn the_fix_replaces_a_queue_that_drops_requeued_messages() {
    let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(V3));
    let arguments = FieldTable::new().with("x-queue-type", "quorum").with("x-delivery-limit", -1);
    let declaration = QueueDeclaration::durable(arguments);
    let channel = open_channel(&deployment).await;
    channel.queue_declare(&format!("{}-tasks", deployment.name), &declaration).await.unwrap();

    let before = check_topology(&deployment, PLAIN);
    delete_object(&deployment, "NAME-tasks").await;
    assert_eq!(apply_topology(&deployment, PLAIN).code, 0);
    let after = check_topology(&deployment, PLAIN);

    let fix = before.fixes("delivery-limit-drops")[0];
    assert!(fix.contains("delete it when it is empty, and run `consign topology apply`"), "{fix}");
    assert_eq!(after.codes(), Vec::<&str>::new());
    delete_object(&deployment, "NAME-tasks").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn a_rejected_topology_is_applied_after_the_fix() {
    let others = r#"queue = [{ name = "NAME-tasks", declared_elsewhere = true }]"#;
    let elsewhere = r##"
        [[destination.main.queue]]
        name = "NAME-tasks"
        delivery_limit = -1
        bindings = [{ exchange = "NAME-other", key = "#" }]
    "##;
    let reserved = r#"queue = [{ name = "amq.NAME", delivery_limit = -1 }]"#;
    for &server in rabbitmq_variables() {
        for (wrong, says, right) in [
            (others, "remove declared_elsewhere = true and run `consign topology apply`", PLAIN.to_owned()),
            (
                elsewhere,
                "add the exchange to the destination's other_exchange",
                format!("other_exchange = [{{ name = \"NAME-other\" }}]\n{elsewhere}"),
            ),
            (reserved, "give it another name", PLAIN.to_owned()),
        ] {
            let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(server));

            let refused = force_topology(&deployment, wrong);
            let applied = apply_topology(&deployment, &right);

            assert!(refused.code == 1 && refused.stderr.contains(says), "{server}: {}", refused.stderr);
            assert_eq!(applied.code, 0, "{server}: {}", applied.stderr);
            assert_eq!(check_topology(&deployment, &right).codes(), Vec::<&str>::new(), "{server}");
            delete_object(&deployment, "NAME-tasks").await;
            delete_object(&deployment, "NAME-other").await;
        }
    }
}

/// An auto-delete exchange must be declared by the application that owns it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn the_fix_marks_an_auto_delete_exchange_as_external() {
    for &server in rabbitmq_variables() {
        let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(server));
        let fleeting = ExchangeDeclaration { auto_delete: true, ..ExchangeDeclaration::durable("topic") };
        open_channel(&deployment)
            .await
            .exchange_declare(&format!("{}-orders", deployment.name), &fleeting)
            .await
            .unwrap();

        let before = check_topology(&deployment, r#"exchange = { name = "NAME-orders" }"#);
        let after =
            check_topology(&deployment, r#"exchange = { name = "NAME-orders", declared_elsewhere = true }"#);

        assert!(before.fixes("exchange-differs")[0].starts_with("set declared_elsewhere = true"), "{server}");
        assert_eq!(after.codes(), Vec::<&str>::new(), "{server}");
        delete_object(&deployment, "NAME-orders").await;
    }
}
