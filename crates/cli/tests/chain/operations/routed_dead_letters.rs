//! What the commands and the pages say about the dead letters that a consumer's `dead_letter` route has sent to a broker.

use serde_json::json;

use crate::harness::child::drain;
use crate::harness::command::{run_command, run_json, set_up, until_listed};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::{Client, quoted};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RabbitMQ (--full)"]
async fn dead_letters_in_a_queue_are_counted_and_offer_no_action() {
    let destination = "type = 'rabbitmq'\nexchange = { name = 'NAME' }\n\
        queue = [{ name = 'NAME-points', bindings = ['NAME'] }, { name = 'NAME-review', bindings = ['NAME-dead'] }]";
    let deployment = dead_letter_one(Broker::RabbitMq4, destination, "queue").await;

    check_commands(&deployment).await;
    check_pages(&deployment).await;
}

#[cfg(feature = "kafka")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Kafka (--full)"]
async fn dead_letters_in_a_topic_are_counted_and_offer_no_action() {
    let destination = "type = 'kafka'\n\
        topic = [{ name = 'NAME', partitions = 1, replicas = 1 }, { name = 'NAME-dead', partitions = 1, replicas = 1 }]\n\
        group = [{ name = 'NAME-points', topic = 'NAME' }, { name = 'NAME-review', topic = 'NAME-dead' }]";
    let deployment = dead_letter_one(Broker::Kafka, destination, "group").await;

    check_commands(&deployment).await;
    check_pages(&deployment).await;
}

/// Lets the consumer `points` send the event `bad` to where `NAME-review` reads. `reads` is the consumer's key for its source.
async fn dead_letter_one(broker: Broker, destination: &str, reads: &str) -> Deployment {
    let deployment = Deployment::on_sqlite(broker);
    let sections = format!(
        "[destination.main]\nurl = '{}'\n{destination}\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\nkey = 'NAME'\n\
         [[consumer]]\nname = 'points'\nsource = 'main'\n{reads} = 'NAME-points'\nkey = '{{event_id}}'\n\
         dead_letter = {{ destination = 'main', key = 'NAME-dead' }}\n\
         bind.amount = {{ pointer = '/amount', type = 'integer' }}\n\
         statement = [{{ sql = 'INSERT INTO seen VALUES (:amount)' }}]\n",
        broker.url()
    );
    deployment
        .write_config(&(base_config(&deployment.store_url()) + &sections.replace("NAME", &deployment.name)));
    deployment.run("CREATE TABLE seen (amount INTEGER)").await;
    set_up(&deployment.config);

    // The consumer gives up on a message only after it has applied another.
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.insert_event_of(1, "bad", "Paid", "{}").await;
    deployment.until(3 * WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;
    deployment.insert_event_of(2, "good", "Paid", r#"{"amount":1}"#).await;
    program.until_deliveries("dead", 1).await;
    drain(program).await;
    deployment
}

async fn check_commands(deployment: &Deployment) {
    let config = &deployment.config;
    let review = format!("{}-review", deployment.name);

    run_command(&["dead", "list"], config)
        .assert_stderr(0, &["no unresolved dead letters in the database", &review]);
    assert_eq!(run_json(&["dead", "list"], config, 0)["dead"], json!([]));
    run_command(&["dead", "requeue", "--consumer", "points"], config)
        .assert_stderr(0, &["requeued 0 dead letters", &review]);
    run_command(&["trace", "bad"], config)
        .unwrapped()
        .assert_stdout(3, &["bad: not done", "check the dead-letter queue"]);

    let problem = until_listed(config, "dead-letters-routed").await;
    assert_eq!(problem["text"], format!("1 dead letter in queue {review}"));
    assert_contains(problem["fix"].as_str().unwrap(), &["consign-dead-reason"]);
}

async fn check_pages(deployment: &Deployment) {
    let dashboard = Child::monitored("dashboard", &deployment.config, &[]);
    let client = Client::of(&dashboard).await;

    client.until("/", "The consumer has sent dead letters to a queue of the broker").await;
    let list = client.until("/dead", &format!("dead letters in queue {}-review: 1", deployment.name)).await;
    assert!(!list.contains("No dead letters"), "{list}");
    assert_eq!(quoted(&list, "name=\"action\" value="), [""; 0]);
    let event = client.get("/event?id=bad").await.body;
    assert_contains(&event, &["Not done", "check the dead-letter queue"]);
    assert_eq!(quoted(&event, "name=\"action\" value="), ["replay"]);
}
