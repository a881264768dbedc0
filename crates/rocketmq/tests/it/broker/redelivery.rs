//! Redelivery must not lose messages.

use std::time::Duration;

use consign_rocketmq::TopicKind;

use super::{INVISIBLE, admin, consumer, eventually, message, producer, receive, soon, topic, unique};

through_both_proxies!(a_message_that_comes_again_while_the_proxy_cannot_read_the_group_is_no_dead_letter,);

/// When a proxy cannot read a group's config, it dead-letters messages by the consumer's own delivery limit
/// (`GrpcClientSettingsManager` and `PopMessageResultFilterImpl` in apache/rocketmq). The test makes the
/// group unreadable by deleting it, which lasts until the next poll recreates it.
async fn a_message_that_comes_again_while_the_proxy_cannot_read_the_group_is_no_dead_letter() {
    let topic = topic("unread", TopicKind::Normal).await;
    let group = unique("unread_group");
    let consumer = consumer(&topic, &group, false).await;
    producer(&topic).await.send(message(&topic, "1"), soon()).await.unwrap();
    let first = receive(&consumer, 1).await.remove(0);
    let _ = consumer.change_invisible(first.handle, Duration::ZERO, soon()).await.unwrap();
    let admin = admin();
    let retries = format!("%RETRY%{group}_{topic}");
    let broker = admin.masters().await.unwrap().remove(0).address;
    let waits = async || admin.end_offset(&broker, &retries, 0).await.ok().filter(|end| *end == 1);
    eventually("the message in the retry topic", waits).await;

    admin.delete_group(&group).await.unwrap();
    // Deleting the group also deleted its offsets, so the original message may be delivered again too.
    let second = async || {
        let mut attempts = Vec::new();
        for received in consumer.receive(16, INVISIBLE, Duration::from_secs(5)).await.ok()? {
            attempts.push(received.delivery_attempt);
            consumer.ack(received.handle, soon()).await.unwrap();
        }
        attempts.contains(&2).then_some(())
    };
    eventually("the second delivery", second).await;
}
