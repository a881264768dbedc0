//! A RocketMQ destination without `url`.

use consign_broker::rocketmq::message_id::MessageIds;

use super::*;

fn classic(keys: &str) -> String {
    format!("{LEAST}[destination.points]\ntype = 'rocketmq'\nname_servers = ['ns.example']\n{keys}\n")
}

#[test]
fn the_credentials_and_tls_need_no_url() {
    let cluster = cluster(&classic("access_key = 'app'\nsecret_key = 's3cr3t'\nremoting_tls = 'verified'"));

    let admin = crate::parts::rocketmq::admin(&cluster).unwrap().unwrap();

    let credentials = admin.options().credentials.as_ref().unwrap();
    assert_eq!((&*credentials.access_key, &*credentials.secret_key.current()), ("app", "s3cr3t"));
    assert!(cluster.is_classic() && admin.options().tls.is_some());
    assert!(!format!("{cluster:?}").contains("s3cr3t"));
}

#[test]
fn the_brokers_of_a_topic_are_in_the_order_of_the_java_client() {
    let cluster = cluster(&classic("topic = [{ name = 't', queues = 4, brokers = ['b', 'a', 'b'] }]"));

    assert_eq!(cluster.fixed_queues["t"], [("a".to_owned(), 4), ("b".to_owned(), 4)]);
}

#[test]
fn message_ids_are_derived_only_on_request() {
    let derives = |keys: &str| cluster(&classic(keys)).message_ids == MessageIds::Derived;

    assert!(derives("message_ids = 'rocketmq'"));
    assert!(!derives("message_ids = 'event_id'") && !derives(""));
    assert!(read(&classic("message_ids = 'native'")).is_err());
}

#[test]
fn a_feature_of_the_other_protocol_is_an_error() {
    let proxies = "url = \"rocketmq://access:s3cr3t@mq.example\"\nendpoints = [\"mq-2.example:8082\"]\n";
    for (text, error) in [
        (altered(proxies, ""), "consumers need a RocketMQ 5 proxy"),
        (classic("[transaction]\ndestination = 'points'"), "transaction messages need a RocketMQ 5 proxy"),
        (classic("endpoints = ['mq.example']"), "add url, or remove this key"),
        (classic("access_key = 'app'"), "incomplete credentials"),
        (classic("secret_key = 's3cr3t'"), "incomplete credentials"),
        (classic("url = 'rocketmq://mq.example'\naccess_key = 'app'"), "applies only without url"),
        (
            classic("url = 'rocketmq://mq.example'\ntopic = [{ name = 't', brokers = ['a'] }]"),
            "the proxy chooses",
        ),
    ] {
        let errors = error_messages(&text).concat();

        assert!(errors.contains(error), "{error}: {errors}");
    }
}

#[test]
fn the_default_window_is_larger_without_a_proxy() {
    let window = |keys: &str| read(&classic(keys)).unwrap().relay.settings.window;

    assert_eq!(["", "url = 'rocketmq://proxy.example'"].map(window), [4000, 256]);
}

#[test]
fn a_leaders_order_is_lost_only_behind_a_proxy() {
    let source = |columns: &str| {
        format!(
            "[[outbox]]\ntable = 'retries'\n[outbox.source]\ntable = 'messages'\ncolumns = {{ {columns} }}\n\
             pending = {{ status = 0 }}\nsent = {{ status = 1 }}"
        )
    };
    for (outbox, promises_order) in [
        (String::new(), false),
        ("[relay]\nmode = 'exclusive'".to_owned(), true),
        (source("aggregate_id = 'order_no'"), false),
        (source("aggregate_id = 'order_no', sequence = 'id'"), true),
        (source("aggregate_id = { sql = 'LOWER(order_no)' }, sequence = 'id'"), true),
    ] {
        let warns = |url: &str| {
            let route = "[[route]]\nevent_type = '*'\ndestination = 'points'\nkey = 't'";
            let text = classic(&format!("{url}\ntopic = [{{ name = 't' }}]\n{route}\n{outbox}"));
            let config = read(&text.replace("sqlite:points.db", "mysql://app@localhost/points")).unwrap();
            config.findings.iter().any(|it| it.code == "order-lost" && it.fix.contains("mode = \"ordered\""))
        };

        assert_eq!(["", "url = 'rocketmq://proxy.example'"].map(warns), [false, promises_order], "{outbox}");
    }
}

#[test]
fn a_variable_holds_a_host_an_address_or_a_list_of_name_servers() {
    let text = classic("").replace("ns.example", "${NS}");
    for (value, expected) in [("a", "a:9876"), ("a:1", "a:1"), ("a:1; b:2;", "a:1 b:2")] {
        let config = read_with(&text, &[("NS", value)]).unwrap();

        let Some(DestinationConfig::RocketMq(cluster)) = config.destinations.values().next() else {
            panic!("the destination is not RocketMQ")
        };
        let addresses: Vec<String> = cluster.name_servers.iter().map(ToString::to_string).collect();
        assert_eq!(addresses.join(" "), expected);
    }
    assert!(error_messages(&text).concat().contains("set NS"));
    assert!(messages(read_with(&text, &[("NS", "")])).concat().contains("name_servers[0]"));
}

#[test]
fn events_must_be_among_the_tags_only_if_the_tags_are_event_types() {
    let listener = |tag: &str, outbox: &str| {
        classic(&format!(
            "topic = [{{ name = 't' }}]\ngroup = [{{ name = 'g', topic = 't', tags = ['{tag}'] }}]\n[[consumer]]\n\
             name = 'c'\nsource = 'points'\ngroup = 'g'\nexternal = true\nevents = ['Paid', 'Closed']\n{outbox}"
        ))
    };
    let column = "[[outbox]]\n[outbox.source]\ntable = 'm'\nsent = 'delete'\nproperty_columns.tag = 'tag'";

    assert!(error_messages(&listener("Paid", "")).concat().contains("\"Closed\" is not among the tags"));
    read(&listener("Paid", column)).unwrap();
    read(&listener("EU", "")).unwrap();
}
