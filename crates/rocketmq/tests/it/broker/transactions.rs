//! Transactional messages on a real broker.

use consign_rocketmq::{CallError, Kind, Message, Orphan, Orphans, Resolution, TopicKind};
use tokio::time::timeout;

use super::{PATIENCE, consumer, message, producer, receive, soon, topic, unique};

through_both_proxies!(
    committed_half_message_arrives_and_rolled_back_one_does_not,
    an_unresolved_half_message_is_checked_until_answered,
);

async fn check(orphans: &Orphans, id: &str) -> Orphan {
    let checked = async {
        loop {
            let orphan = orphans.next().await.expect("the producer is open");
            if orphan.message_id == id {
                return orphan;
            }
        }
    };
    timeout(PATIENCE, checked)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for a status check of {id}"))
}

async fn committed_half_message_arrives_and_rolled_back_one_does_not() {
    let topic = topic("ended", TopicKind::Transaction).await;
    let consumer = consumer(&topic, &unique("ended_group"), false).await;
    let producer = producer(&topic).await;

    let back = producer.send_half(message(&topic, "back"), soon()).await.unwrap();
    producer.end(back, Resolution::Rollback, soon()).await.unwrap();
    let through = producer.send_half(message(&topic, "through"), soon()).await.unwrap();
    assert_eq!((through.receipt().message_id.as_str(), through.topic()), ("through", topic.as_str()));
    producer.end(through, Resolution::Commit, soon()).await.unwrap();

    // The rolled-back message was sent first, so it would have arrived by now.
    let received = receive(&consumer, 1).await;
    let ids: Vec<_> = received.iter().map(|received| received.message_id.as_str()).collect();
    assert_eq!(ids, ["through"]);
}

async fn an_unresolved_half_message_is_checked_until_answered() {
    let topic = topic("checked", TopicKind::Transaction).await;
    let consumer = consumer(&topic, &unique("checked_group"), false).await;
    let producer = producer(&topic).await;
    let orphans = producer.orphans();
    let sent = Message {
        properties: [("marker".to_owned(), "m-1".to_owned())].into(),
        ..message(&topic, "checked")
    };
    let half = producer.send_half(sent, soon()).await.unwrap();
    let transaction_id = half.transaction_id().to_owned();
    drop(half);

    let first = check(&orphans, "checked").await;
    // An unanswered check is repeated.
    let second = check(&orphans, "checked").await;
    second.answer(Resolution::Commit, soon()).await.unwrap();

    assert_eq!(
        (first.topic.as_str(), first.transaction_id.as_str()),
        (topic.as_str(), transaction_id.as_str())
    );
    assert_eq!(first.properties.get("marker").map(String::as_str), Some("m-1"));
    assert_eq!(first.body, "{}");
    assert_eq!(receive(&consumer, 1).await[0].message_id, "checked");
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn check_answered_with_rollback_comes_no_more() {
    let topic = topic("undone", TopicKind::Transaction).await;
    let consumer = consumer(&topic, &unique("undone_group"), false).await;
    let producer = producer(&topic).await;
    let orphans = producer.orphans();
    drop(producer.send_half(message(&topic, "undone"), soon()).await.unwrap());

    check(&orphans, "undone").await.answer(Resolution::Rollback, soon()).await.unwrap();

    // While a later message is checked, the first must be neither delivered nor checked again.
    drop(producer.send_half(message(&topic, "after"), soon()).await.unwrap());
    let mut undone = 0;
    let mut answered = false;
    while !answered {
        let orphan = timeout(PATIENCE, orphans.next()).await.unwrap().unwrap();
        undone += usize::from(orphan.message_id == "undone");
        if orphan.message_id == "after" {
            orphan.answer(Resolution::Commit, soon()).await.unwrap();
            answered = true;
        }
    }
    // Allow for checks that were already in flight when the rollback arrived.
    assert!(undone <= 2, "checked {undone} times after the rollback");
    assert_eq!(receive(&consumer, 1).await[0].message_id, "after");
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn half_message_with_a_group_is_not_sent() {
    let topic = topic("half_group", TopicKind::Transaction).await;
    let producer = producer(&topic).await;
    let kind = Kind::Fifo { group: "g".to_owned() };

    let error = producer.send_half(Message { kind, ..message(&topic, "1") }, soon()).await.unwrap_err();

    assert!(matches!(error, CallError::NotSent { .. }), "{error}");
    // The broker checks unresolved half messages in the order of their arrival, and repeats those checks. If it had
    // stored the first message, that one's check would come before the second check of a later message.
    let orphans = producer.orphans();
    drop(producer.send_half(message(&topic, "later"), soon()).await.unwrap());
    let next_check = async || timeout(PATIENCE, orphans.next()).await.unwrap().unwrap();
    assert_eq!(next_check().await.message_id, "later");
    let repeated = next_check().await;
    assert_eq!(repeated.message_id, "later");
    repeated.answer(Resolution::Rollback, soon()).await.unwrap();
}

mod failover {
    use super::*;

    through_both_proxies!(check_is_answered_by_another_producer_of_the_topic);

    /// apache/rocketmq#9431: the proxy tracks a half message only in memory, until the first commit or
    /// rollback.
    async fn check_is_answered_by_another_producer_of_the_topic() {
        let topic = topic("other", TopicKind::Transaction).await;
        let consumer = consumer(&topic, &unique("other_group"), false).await;
        let first = producer(&topic).await;
        drop(first.send_half(message(&topic, "left"), soon()).await.unwrap());
        first.close().await;
        let second = producer(&topic).await;

        check(&second.orphans(), "left").await.answer(Resolution::Commit, soon()).await.unwrap();

        assert_eq!(receive(&consumer, 1).await[0].message_id, "left");
    }
}
