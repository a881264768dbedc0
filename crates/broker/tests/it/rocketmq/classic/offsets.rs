//! The offsets of a group of classic clients.

use consign_broker::admin::Inspector;
use consign_broker::rocketmq::{Administration, Filter, Group, Subscription, Topology};
use serde_json::json;

use super::admin_of;
use super::peer::{NameServer, QUEUES, listen};

const GET_GROUPS: i64 = 201;
const GET_CONSUMERS: i64 = 203;

/// Asks a broker that has only the group `points`, and answers 0 for every offset.
async fn count_queues_with_offsets(group: &str, model: &'static str) -> Option<usize> {
    let (broker, _task) = listen(move |request| match request.code() {
        GET_GROUPS => {
            let points = json!({ "groupName": "points", "consumeEnable": true, "retryMaxTimes": 16 });
            request.answer_with(&json!({ "subscriptionGroupTable": { "points": points } }));
        }
        GET_CONSUMERS => request.answer_with(&json!({ "messageModel": model })),
        _ => request.answer(0),
    })
    .await;
    let name_server = NameServer::start().await;
    name_server.set_route("orders", &[("a", broker.as_str())]);
    let subscriptions = vec![Subscription { topic: "orders".into(), filter: Filter::All }];
    let groups = vec![Group { name: group.into(), ordered: false, retries: 16, subscriptions }];
    let cluster =
        Administration::new(Some(admin_of(&name_server.address)), Topology { groups, ..Topology::default() });
    cluster.read_offsets(group).await.unwrap().map(|offsets| offsets.len())
}

#[tokio::test]
async fn only_an_existing_group_has_offsets() {
    assert_eq!(count_queues_with_offsets("points", "CLUSTERING").await, Some(QUEUES as usize));
    assert_eq!(count_queues_with_offsets("mistyped", "CLUSTERING").await, Some(0));
}

#[tokio::test]
async fn the_offsets_of_a_broadcasting_group_are_unknown() {
    assert_eq!(count_queues_with_offsets("points", "BROADCASTING").await, None);
}
