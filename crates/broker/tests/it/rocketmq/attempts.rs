//! A delivery that no handler processed must not count as an attempt.

use std::time::Duration;

use consign_core::ports::Source;

use super::Mode;
use super::consumer::World;
use crate::events::{ack, event, next, retry, within};

const MESSAGES: usize = 3;

/// Stops a consumer before it handles any message, and returns the delivery counts that the next consumer
/// sees. The last count belongs to a message that the next consumer failed once.
async fn counted_after_a_stop(mode: Mode, ordered: bool) -> [u32; MESSAGES + 1] {
    let mut world = World::through(mode, ordered).await;
    if !ordered {
        // The test needs exact counts, and an expired invisible time would add one.
        world.invisible = Duration::from_mins(1);
    }
    for number in 0..MESSAGES {
        world.publish(event(format!("e-{number}"), "{}")).await;
    }
    let mut stopped = world.source().await;
    // One message is in a worker queue. The others are still in the source.
    let unbegun = next(&mut stopped).await;
    stopped.stop().await;
    retry(unbegun, Duration::ZERO).await.unwrap();
    within("the close", stopped.close()).await;

    let mut source = world.source().await;
    let mut counts = [0; MESSAGES + 1];
    for (place, count) in counts.iter_mut().enumerate() {
        let delivery = next(&mut source).await;
        *count = delivery.message.delivery_count;
        if place == MESSAGES - 1 {
            retry(delivery, Duration::from_millis(10)).await.unwrap();
        } else {
            ack(delivery).await.unwrap();
        }
    }
    within("the close", source.close()).await;
    counts
}

/// Otherwise restarts would use up the attempts, and the first real failure would dead-letter the message.
/// The broker does not count messages returned as suspended (`PopReviveService` of apache/rocketmq).
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn stopping_a_consumer_uses_no_attempt_of_untried_messages() {
    let counts = counted_after_a_stop(Mode::Local, false).await;

    assert_eq!(counts, [1, 1, 1, 2], "only the failed delivery may be counted");
}

/// A proxy in cluster mode uses a different request to return a message to its broker.
#[tokio::test]
#[ignore = "needs a second RocketMQ proxy (--full)"]
async fn stopping_a_consumer_uses_no_attempt_in_cluster_mode() {
    let counts = counted_after_a_stop(Mode::Cluster, false).await;

    assert_eq!(counts, [1, 1, 1, 2], "only the failed delivery may be counted");
}

/// A limitation documented in docs/guides/rocketmq.md (`ChangeInvisibleTimeProcessor` of apache/rocketmq).
#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn an_ordered_group_counts_untried_messages_of_a_stopped_consumer() {
    let counts = counted_after_a_stop(Mode::Local, true).await;

    assert!(counts[0] > 1, "{counts:?}");
}
