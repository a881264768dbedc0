//! Ways in which messages were lost: attempts that no handler had.

use std::time::Duration;

use consign_core::ports::Source;

use super::Mode;
use super::consumer::World;
use crate::events::{ack, event, next, retry, within};

const MESSAGES: usize = 3;

/// How often each message was delivered, as its next consumer is told, after one was stopped that had begun none of them. The
/// last number is that of a message which the next consumer refused once.
async fn counted_after_a_stop(mode: Mode, ordered: bool) -> [u32; MESSAGES + 1] {
    let mut world = World::through(mode, ordered).await;
    if !ordered {
        // The counts are exact here, and a message whose time ends is counted once more.
        world.invisible = Duration::from_mins(1);
    }
    for number in 0..MESSAGES {
        world.publish(event(format!("e-{number}"), "{}")).await;
    }
    let mut stopped = world.source().await;
    // One is in a lane of the consumer, the others have not left the source.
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

/// Each stop cost the messages that a consumer had not begun one or two of their attempts, until the first refusal was their
/// last. A broker does not count what is given back suspended (`PopReviveService` of apache/rocketmq).
#[tokio::test]
async fn a_stopped_consumer_costs_the_messages_that_it_never_tried_no_attempt() {
    assert_eq!(counted_after_a_stop(Mode::Local, false).await, [1, 1, 1, 2], "and a refusal counts");
}

/// A proxy in cluster mode tells its broker in another way.
#[tokio::test]
async fn a_stopped_consumer_costs_its_messages_no_attempt_in_cluster_mode() {
    assert_eq!(counted_after_a_stop(Mode::Cluster, false).await, [1, 1, 1, 2], "and a refusal counts");
}

/// The limit that docs/guides/rocketmq.md names (`ChangeInvisibleTimeProcessor` of apache/rocketmq).
#[tokio::test]
async fn an_ordered_group_counts_also_what_a_stopped_consumer_never_tried() {
    let counts = counted_after_a_stop(Mode::Local, true).await;

    assert!(counts[0] > 1, "{counts:?}");
}
