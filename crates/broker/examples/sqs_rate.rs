//! Compares the SQS destination with a bare SDK loop, behind a proxy that adds 20 ms to each round trip.
//!
//!     cargo xtask services up sqs && export $(cargo xtask services urls)
//!     cargo run --release -p consign-broker --features aws --example sqs_rate -- [CONCURRENT_REQUESTS]

use std::sync::Arc;
use std::time::Duration;

use aws_config::{BehaviorVersion, Region};
use aws_sdk_sqs::types::{MessageAttributeValue, SendMessageBatchRequestEntry};
use consign_broker::aws::{AwsBroker, AwsDestination, ConnectOptions, requests_sent};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode};
use consign_core::route::{DestinationName, Route};
use consign_core::time::Monotonic;
use consign_testkit::proxy::{Direction, Flow};
use consign_testkit::servers::{environment, proxied};
use tokio::task::JoinSet;
use tokio::time::Instant;

const QUEUE: &str = "sqs_rate";
const ROUNDS: usize = 7;
/// The batches that each concurrent sender sends in one round.
const BATCHES: u32 = 50;
const PAYLOAD_BYTES: usize = 200;
const ATTRIBUTES: [(&str, &str); 3] = [
    ("ce_id", "10"),
    ("ce_type", "OrderPaid"),
    (
        "consign-headers",
        r#"{"ce_source":"bench","ce_specversion":"1.0","ce_subject":"42","consign-aggregate-id":"42"}"#,
    ),
];

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    anyhow::ensure!(environment("AWS_EC2_METADATA_DISABLED") == "true", "export the emulator's variables");
    let concurrency: u32 = std::env::args().nth(1).map_or(Ok(4), |text| text.parse())?;
    let (proxy, endpoint) = proxied(&environment("CONSIGN_TEST_SQS_URL")).await;
    proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(20)));
    let loader = aws_config::defaults(BehaviorVersion::latest()).region(Region::new("us-east-1"));
    let loader =
        loader.http_client(aws_smithy_http_client::Builder::new().build_http()).endpoint_url(&endpoint);
    let sqs = aws_sdk_sqs::Client::new(&Box::pin(loader.load()).await);
    let url = sqs.create_queue().queue_name(QUEUE).send().await?.queue_url.unwrap_or_default();
    let connect = ConnectOptions::parse(&format!("sqs://us-east-1/123456789012?endpoint={endpoint}"))?;
    let origin = Instant::now();
    let destination = Arc::new(AwsDestination::start(AwsBroker::new(connect), "bench", origin).await);
    let events = f64::from(concurrency * BATCHES * 10);
    let mut ratios = Vec::new();
    for _ in 0..ROUNDS {
        let bare = events / seconds((0..concurrency).map(|_| send_batches(sqs.clone(), url.clone()))).await?;
        let before = requests_sent();
        let ours = events
            / seconds((0..concurrency * 10).map(|_| publish(Arc::clone(&destination), origin))).await?;
        let requests = f64::from(u32::try_from(requests_sent() - before)?) / events;
        println!("bare loop {bare:.0}/s, destination {ours:.0}/s with {requests:.3} requests per event");
        ratios.push(ours / bare);
        sqs.purge_queue().queue_url(&url).send().await?;
    }
    ratios.sort_by(f64::total_cmp);
    println!("median ratio {:.2}", ratios[ROUNDS / 2]);
    sqs.delete_queue().queue_url(url).send().await?;
    Ok(())
}

/// Returns the time that the tasks take together.
async fn seconds<F>(tasks: impl Iterator<Item = F>) -> anyhow::Result<f64>
where
    F: Future<Output = anyhow::Result<()>> + Send + 'static,
{
    let started = Instant::now();
    tasks.collect::<JoinSet<_>>().join_all().await.into_iter().collect::<anyhow::Result<()>>()?;
    Ok(started.elapsed().as_secs_f64())
}

/// Sends the same bodies and attributes as the destination.
async fn send_batches(sqs: aws_sdk_sqs::Client, url: String) -> anyhow::Result<()> {
    for _ in 0..BATCHES {
        let mut batch = sqs.send_message_batch().queue_url(&url);
        for id in 0..10 {
            let mut entry = SendMessageBatchRequestEntry::builder().id(id.to_string());
            for (name, value) in ATTRIBUTES {
                let value = MessageAttributeValue::builder().data_type("String").string_value(value);
                entry = entry.message_attributes(name, value.build()?);
            }
            batch = batch.entries(entry.message_body("x".repeat(PAYLOAD_BYTES)).build()?);
        }
        anyhow::ensure!(batch.send().await?.successful.len() == 10, "SQS rejected a message");
    }
    Ok(())
}

async fn publish(destination: Arc<AwsDestination>, origin: Instant) -> anyhow::Result<()> {
    for number in 0..BATCHES {
        let event = Arc::new(Event {
            id: EventId::stored(number.to_string()),
            aggregate: Aggregate { id: Some("42".into()), ..Aggregate::default() },
            event_type: "OrderPaid".into(),
            business_key: None,
            payload: Some("x".repeat(PAYLOAD_BYTES).into()),
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: None,
        });
        let route = Route { destination: DestinationName::new("bench"), key: QUEUE.into() };
        let deadline = Monotonic::new(origin.elapsed() + Duration::from_mins(1));
        let outcome = destination
            .publish(
                PublishMode::Window,
                Publish { event, route, deadline, attempt: PublishAttempt::default() },
            )
            .await;
        anyhow::ensure!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }
    Ok(())
}
