//! An existing queue with a broker-side retry loop: rejected messages wait in a second queue and then return.

use consign_amqp::{FieldTable, QueueDeclaration};

use crate::harness::command::run_command;
use crate::harness::config::base_config;
use crate::harness::rabbitmq::{RabbitMqClient, connect};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT};

/// rabbitmq/rabbitmq-server#1061, celery/celery#9867: messages looped forever or were lost in such a loop.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn failed_deliveries_are_parked_and_never_enter_the_retry_queue() {
    // With this TTL, any message that enters the retry queue is still there when the test ends.
    const HOUR: i32 = 3_600_000;
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    let tasks = format!("{}-points", deployment.name);
    let waiting = format!("{}-dead", deployment.name);
    let channel = connect(Broker::RabbitMq4).await.open_channel().await.unwrap();
    let leads_to = |queue: &str| {
        FieldTable::new().with("x-dead-letter-exchange", "").with("x-dead-letter-routing-key", queue)
    };
    let returning = leads_to(&tasks).with("x-message-ttl", HOUR);
    channel.queue_declare(&tasks, &QueueDeclaration::durable(leads_to(&waiting))).await.unwrap();
    channel.queue_declare(&waiting, &QueueDeclaration::durable(returning)).await.unwrap();
    // Allow enough attempts for the `early` message to wait until its account exists.
    let config = format!(
        "{}[destination.main]\ntype = \"rabbitmq\"\nurl = \"{}\"\n\
         queue = [{{ name = \"{tasks}\", type = \"classic\", declared_elsewhere = true }}]\n\n\
         [[consumer]]\nname = \"points\"\nsource = \"main\"\nqueue = \"{tasks}\"\nkey = \"order:{{order}}\"\ncompare = []\n\
         attempts_max = 10\nbind.order = {{ pointer = \"/orderId\", type = \"integer\" }}\n\
         bind.user = {{ pointer = \"/userId\", type = \"integer\" }}\n\
         [[consumer.statement]]\nsql = \"UPDATE points_account SET points = points + 10 WHERE user_id = :user\"\n",
        base_config(&deployment.store_url()),
        Broker::RabbitMq4.url()
    );
    let config = deployment.write_file("ring.toml", &config);
    run_command(&["topology", "check"], &config).assert_success();
    run_command(&["consume", "--check"], &config).assert_success();
    let mut consumer = Child::start("consume", &config, &[]);
    let rabbitmq = RabbitMqClient::open(Broker::RabbitMq4).await;

    rabbitmq.send(&tasks, "early", "OrderPaid", r#"{"orderId":1,"userId":70}"#).await;
    rabbitmq.send(&tasks, "broken", "OrderPaid", "no JSON").await;
    rabbitmq.send(&tasks, "good", "OrderPaid", r#"{"orderId":2,"userId":7}"#).await;

    let waits = "SELECT COUNT(*) FROM consign_parked_delivery WHERE message_id = 'early'";
    deployment.until(WAIT_LIMIT, waits, 1).await;
    deployment.run("INSERT INTO points_account VALUES (70, 0)").await;
    let points = "SELECT SUM(points) FROM points_account";
    deployment.until(WAIT_LIMIT, points, 20).await;
    let dead = "SELECT COUNT(*) FROM consign_dead_delivery WHERE message_id = 'broken'";
    deployment.until(WAIT_LIMIT, dead, 1).await;
    consumer.drain(WAIT_LIMIT).await;
    assert_eq!((rabbitmq.count_ready(&tasks).await, rabbitmq.count_ready(&waiting).await), (0, 0));
}
