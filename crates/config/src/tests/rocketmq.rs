//! Validation of RocketMQ destinations and groups.

use consign_broker::rocketmq::{Filter, MessageType, StoredStatus, TopicKind};

use super::*;

mod broker_rules;
mod classic;

/// A valid RocketMQ config. Tests depend on its line numbers.
const CLUSTER: &str = r#"[store]
url = "mysql://app@db.example/points"

[destination.points]
type = "rocketmq"
url = "rocketmq://access:s3cr3t@mq.example"
endpoints = ["mq-2.example:8082"]
name_servers = ["ns.example"]

[[destination.points.topic]]
name = "points"

[[destination.points.group]]
name = "points-award"
topic = "points"
tags = ["OrderPaid"]

[[route]]
event_type = "*"
destination = "points"
key = "points"

[[consumer]]
name = "points-award"
source = "points"
group = "points-award"
key = "order:{order_id}:paid"
compare = []
statements = "none"
bind.order_id = { pointer = "/orderId", type = "integer" }
"#;

/// Only fifo topics preserve the order in which the relay publishes.
#[test]
fn an_ordered_relay_over_messages_without_order_is_reported() {
    let reported = |written: &str| {
        let config = read(written).unwrap();
        let name = DestinationName::new("points");
        crate::parts::rocketmq::order_lost(&config, &name, &cluster(written)).map(|finding| finding.code)
    };
    let ordered = format!("{CLUSTER}\n[relay]\nmode = \"ordered\"\n");
    let fifo = ordered
        .replacen("type = \"rocketmq\"", "type = \"rocketmq\"\nmessage_type = \"fifo\"", 1)
        .replacen("name = \"points\"", "name = \"points\"\ntype = \"fifo\"", 1);

    assert_eq!(reported(&ordered), Some("order-lost"));
    assert_eq!(reported(CLUSTER), None);
    assert_eq!(reported(&fifo), None);
}

fn altered(from: &str, to: &str) -> String {
    replaced(CLUSTER, from, to)
}

fn cluster(text: &str) -> RocketMqConfig {
    match read(text).unwrap().destinations.remove(&DestinationName::new("points")) {
        Some(DestinationConfig::RocketMq(cluster)) => *cluster,
        other => panic!("not RocketMQ: {other:?}"),
    }
}

#[test]
fn a_cluster_with_topics_and_groups_is_loaded() {
    let remoting = "remoting_endpoints = [\"mq.example\", \"mq-2.example:8083\"]\nname_servers = [";
    let cluster = cluster(&altered("name_servers = [", remoting));

    let proxies: Vec<String> = cluster.proxies.iter().map(ToString::to_string).collect();
    assert_eq!(proxies, ["mq.example:8081", "mq-2.example:8082"]);
    let proxies: Vec<String> = cluster.remoting_proxies.iter().map(ToString::to_string).collect();
    assert_eq!(proxies, ["mq.example:8080", "mq-2.example:8083"]);
    assert_eq!(cluster.name_servers[0].to_string(), "ns.example:9876");
    assert_eq!(cluster.url.user.as_deref(), Some("access"));
    assert_eq!((cluster.message_type, cluster.accepted.as_slice()), (MessageType::Normal, [].as_slice()));
    assert_eq!((&cluster.topics[0].kind, cluster.topics[0].queues), (&TopicKind::Normal, 8));
    let group = &cluster.groups[0];
    assert_eq!((group.ordered, group.retries, group.broker_retries), (false, 16, false));
    assert_eq!(group.subscription.filter, Filter::Tag("OrderPaid".into()));
    assert_eq!(group.invisible, Duration::from_mins(5));
    let consumer = &read(CLUSTER).unwrap().consumers[0];
    assert_eq!(consumer.queue, "points-award");
}

#[test]
fn a_fifo_topic_makes_its_groups_ordered_unless_they_say_otherwise() {
    let fifo = altered("name = \"points\"\n", "name = \"points\"\ntype = \"fifo\"\n")
        .replace("type = \"rocketmq\"", "type = \"rocketmq\"\nmessage_type = \"fifo\"")
        .replace("[destination.points]", "[relay]\nmode = \"ordered\"\n\n[destination.points]");
    let parallel = fifo.replace("tags =", "ordered = false\ntags =");

    assert!(cluster(&fifo).groups[0].ordered);
    assert!(!cluster(&parallel).groups[0].ordered);
    assert_eq!(cluster(&fifo).message_type, MessageType::Fifo);
}

#[test]
fn statuses_are_accepted_by_their_names_only() {
    let named = altered("endpoints", "accept_statuses = [\"HA_NOT_AVAILABLE\"]\nendpoints");
    let unsafe_name = altered("endpoints", "accept_statuses = [\"HA_NOT_AVAILBLE\"]\nendpoints");

    assert_eq!(cluster(&named).accepted, [StoredStatus::HaNotAvailable]);
    assert_eq!(
        error_messages(&unsafe_name),
        ["consign.toml:7: destination.points.accept_statuses[0]: unknown value \"HA_NOT_AVAILBLE\": did \
             you mean \"HA_NOT_AVAILABLE\"?"]
    );
}

/// Other clients silently drop the message group or the delay.
#[test]
fn incompatible_message_types_are_rejected() {
    for (from, to, expected) in [
        (
            "endpoints",
            "message_type = \"fifo\"\ndelay_seconds = 60\nendpoints",
            "8: destination.points.delay_seconds: a delay of 60 s cannot be combined with message_type = \
             \"fifo\": set message_type = \"delay\", or remove delay_seconds and schedule events with \
             available_at",
        ),
        (
            "endpoints",
            "message_type = \"transaction\"\ndelay_seconds = 60\nendpoints",
            "8: destination.points.delay_seconds: a delay of 60 s cannot be combined with message_type = \
             \"transaction\": set message_type = \"delay\", or remove delay_seconds and schedule events \
             with available_at",
        ),
        (
            "endpoints",
            "message_type = \"transaction\"\nendpoints",
            "7: destination.points.message_type: a relay cannot send transactional messages: use normal, \
             fifo or delay here, and send them from your service with a TransactionProducer (see \
             [transaction])",
        ),
        (
            "endpoints",
            "delay_seconds = 60\nendpoints",
            "7: destination.points.delay_seconds: a delay of 60 s cannot be combined with message_type = \
             \"normal\": set message_type = \"delay\", or remove delay_seconds and schedule events with \
             available_at",
        ),
        (
            "endpoints",
            "message_type = \"delay\"\nendpoints",
            "4: destination.points.delay_seconds: required key is missing: write delay_seconds = 60, or use \
             another message_type",
        ),
        (
            "endpoints",
            "message_type = \"delay\"\ndelay_seconds = 86401\nendpoints",
            "8: destination.points.delay_seconds: 86401 is out of range: use 1 to 86400",
        ),
        (
            "name = \"points\"\n",
            "name = \"points\"\ntype = \"fifo\"\n",
            "22: route[0].key: topic \"points\" has type fifo and does not accept normal messages: use \
             another topic, or change message_type in [destination.points]",
        ),
        (
            "name = \"points\"\n",
            "name = \"points\"\ntype = \"transaction\"\n",
            "22: route[0].key: topic \"points\" has type transaction and does not accept normal messages: \
             use another topic, or change message_type in [destination.points]",
        ),
        (
            "statements = \"none\"",
            "statements = \"none\"\ndead_letter = { destination = \"points\", key = \"point\" }",
            "30: consumer[0].dead_letter.key: unknown name \"point\": did you mean \"points\"?",
        ),
        (
            "tags =",
            "ordered = true\ntags =",
            "16: destination.points.group[0].ordered: has no effect on a topic of type normal: change the \
             topic's type to fifo, or remove this key",
        ),
    ] {
        assert_reports(&altered(from, to), expected);
    }
}

/// The proxy acknowledges, for the whole group, messages that the receiving member did not subscribe to.
#[test]
fn a_group_has_one_subscription_and_one_reader() {
    let second = "[[destination.points.group]]\nname = \"points-award\"\ntopic = \"points\"\n\n[[route]]";
    let elsewhere = "[destination.again]\ntype = \"rocketmq\"\nurl = \"rocketmq://mq-2.example:8082\"\n\n\
        [[destination.again.topic]]\nname = \"points\"\n\n\
        [[destination.again.group]]\nname = \"points-award\"\ntopic = \"points\"\n\n[[route]]";
    let reader = format!(
        "{CLUSTER}\n[[consumer]]\nname = \"sms\"\nsource = \"points\"\ngroup = \"points-award\"\nkey = \"{{order_id}}\"\n\
         compare = []\nstatements = \"none\"\nbind.order_id = {{ pointer = \"/orderId\", type = \"integer\" }}\n"
    );

    let twice = error_messages(&altered("[[route]]", second));
    let by_two_names = error_messages(&altered("[[route]]", elsewhere));
    let shared = error_messages(&reader);

    let rule = "all members of a group must have the same subscription, because the proxy discards messages that a \
         member did not subscribe to; give each subscription its own group";
    assert_eq!(
        twice,
        [format!(
            "consign.toml:19: destination.points.group[1].name: \"points-award\" is used twice: {rule}"
        )]
    );
    assert_eq!(
        by_two_names,
        [format!(
            "consign.toml:14: destination.points.group[0].name: group \"points-award\" is also defined by \
             another destination with the same proxy: {rule}"
        )]
    );
    assert_eq!(
        shared,
        ["consign.toml:35: consumer[1].group: consumer \"points-award\" also reads group \
             \"points-award\", and a group delivers each message to only one member: give each consumer its \
             own group"]
    );
}

#[test]
fn a_group_that_redelivers_too_early_is_rejected() {
    for (from, to, expected) in [
        (
            "tags =",
            "invisible_seconds = 15\ntags =",
            "27: consumer[0].group: group \"points-award\" redelivers a message after 15 s, but with a \
             prefetch of 200 processing may take 15.005 s: raise the group's invisible_seconds to at least \
             16, or lower prefetch",
        ),
        (
            "compare = []",
            "compare = []\nprefetch = 1000\nworkers = 1\nbatch = 20",
            "26: consumer[0].group: group \"points-award\" redelivers a message after 300 s, but with a \
             prefetch of 1000 processing may take 750.005 s: raise the group's invisible_seconds to at \
             least 751, or lower prefetch",
        ),
        (
            "tags =",
            "invisible_seconds = 9\ntags =",
            "16: destination.points.group[0].invisible_seconds: 9 is out of range: use 10 to 43200",
        ),
        (
            "tags =",
            "broker_retries = true\nretries = 3\ntags =",
            "25: consumer[0].attempts_max: 5 attempts are more than group \"points-award\" allows: the \
             broker dead-letters a message after delivery 4; lower attempts_max or raise the group's retries",
        ),
    ] {
        assert_reports(&altered(from, to), expected);
    }
    assert!(read(&altered("tags =", "invisible_seconds = 16\ntags =")).is_ok());
    assert!(
        read(&altered("tags =", "retries = 3\ntags =")).is_ok(),
        "failed deliveries are parked in the database"
    );
}

#[test]
fn invalid_names_addresses_and_keys_are_rejected() {
    for (from, to, expected) in [
        (
            "name = \"points\"\n",
            "name = \"points.v1\"\n",
            "11: destination.points.topic[0].name: \"points.v1\" is not a valid RocketMQ name: use 1 to 127 \
             letters, digits, underscores and hyphens",
        ),
        (
            "name = \"points\"\n",
            "name = \"points\"\ntype = \"fifi\"\n",
            "12: destination.points.topic[0].type: unknown value \"fifi\": did you mean \"fifo\"?",
        ),
        (
            "topic = \"points\"",
            "topic = \"point\"",
            "15: destination.points.group[0].topic: unknown name \"point\": did you mean \"points\"?",
        ),
        (
            "[\"OrderPaid\"]",
            "[\"A || B\"]",
            "16: destination.points.group[0].tags[0]: \"A || B\" is not a valid tag: write one tag \
             per entry, or tags = [] for all tags",
        ),
        (
            "key = \"points\"",
            "key = \"orders\"",
            "21: route[0].key: unknown name \"orders\": the route key is the topic name, so add this topic \
             to [destination.points]",
        ),
        (
            "group = \"points-award\"",
            "group = \"points-awards\"",
            "26: consumer[0].group: unknown name \"points-awards\": did you mean \"points-award\"?",
        ),
        (
            "group = \"points-award\"",
            "queue = \"points-award\"",
            "26: consumer[0].queue: does not apply to a source of type rocketmq or kafka: write group = \"NAME\"",
        ),
        (
            "mq.example\"",
            "mq.example,mq-2.example\"",
            "6: destination.points.url: the URL lists several proxies: keep the first and move the others \
             to endpoints",
        ),
        (
            "mq.example\"",
            "mq.example/x\"",
            "6: destination.points.url: a RocketMQ URL cannot have a path: remove the path",
        ),
        (
            "access:s3cr3t@",
            "access@",
            "6: destination.points.url: the URL has only one of access key and secret key: write both or \
             neither, or add password_file",
        ),
        (
            "mq.example\"",
            "mq.example?namespce=a\"",
            "6: destination.points.url: the URL has an unknown query parameter: use connection_timeout, \
             request_timeout or access_points_only",
        ),
        (
            "mq.example\"",
            "mq.example?namespace=staging\"",
            "6: destination.points.url: RocketMQ 5 proxies ignore the namespace parameter, so environments \
             would share topics: remove it and use distinct topic and group names in each environment",
        ),
        (
            "mq.example\"",
            "mq.example?request_timeout=0\"",
            "6: destination.points.url: the URL has an invalid query value: timeouts are whole seconds from \
             1 to 65535, and access_points_only is true or false",
        ),
        (
            "[\"ns.example\"]",
            "[\"http://ns.example\"]",
            "8: destination.points.name_servers[0]: expected an address, not a URL: write host:9876",
        ),
        (
            "[\"mq-2.example:8082\"]",
            "[\"access:s3cr3t@mq-2.example\"]",
            "7: destination.points.endpoints[0]: expected only a host and a port: write host:8081",
        ),
        (
            "endpoints",
            "tls_ca_file = \"/etc/hosts\"\nendpoints",
            "6: destination.points.url: TLS files are set, but the URL does not use TLS: write rocketmqs://",
        ),
        (
            "endpoints",
            "exchange = { name = \"x\" }\nendpoints",
            "7: destination.points.exchange: does not apply to type rocketmq, only to rabbitmq: remove it",
        ),
        ("endpoints", "endpoint", "7: destination.points.endpoint: unknown key, did you mean \"endpoints\"?"),
    ] {
        let found = error_messages(&altered(from, to));

        assert!(found.contains(&format!("consign.toml:{expected}")), "{expected}\n{found:#?}");
        assert!(!found.concat().contains("s3cr3t"), "{found:?}");
    }
}

#[test]
fn keys_of_another_broker_type_are_rejected() {
    let elsewhere = changed("url = \"amqp:", "message_type = \"fifo\"\nurl = \"amqp:");
    assert_eq!(
        error_messages(&elsewhere),
        [
            "consign.toml:7: destination.points.message_type: does not apply to type rabbitmq, only to rocketmq: remove it"
        ]
    );
    let group = changed("queue = \"points-award\"", "group = \"points-award\"");
    assert_reports(
        &group,
        "21: consumer[0].group: applies to a source of type rocketmq or kafka only: write queue = \"NAME\"",
    );
}
