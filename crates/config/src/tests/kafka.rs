//! Validation of Kafka destinations.

use super::*;

const CLUSTER: &str = r#"store.url = "sqlite:points.db"
route = [{ event_type = "*", destination = "bus", key = "orders" }]

[destination.bus]
type = "kafka"
url = "kafkas://app:s3cr3t@one:9093,[::1]"
topic = [{ name = "orders" }, { name = "orders.dead", partitions = 1 }]
group = [{ name = "points", topic = "orders" }]

[[consumer]]
name = "points"
source = "bus"
group = "points"
dead_letter = { destination = "bus", key = "orders.dead" }
key = "{event_id}"
compare = []
statements = "none"
"#;

#[cfg(not(feature = "kafka"))]
#[test]
fn a_build_without_kafka_names_the_feature() {
    let found = error_messages(CLUSTER);

    assert!(found.len() == 1 && found[0].contains("--features kafka"), "{found:?}");
}

#[cfg(feature = "kafka")]
#[test]
fn servers_and_passwords_come_from_the_url_or_from_variables_and_are_not_printed() {
    let variables = [("PASSWORD", "s3cr3t,@/"), ("SERVERS", "one:9093,[::1]")];
    let with_variables = replaced(CLUSTER, "s3cr3t@one:9093,[::1]", "${PASSWORD}@${SERVERS}");
    for (text, password) in [(CLUSTER, "s3cr3t"), (&with_variables, "s3cr3t,@/")] {
        let config = read_with(text, &variables).unwrap();

        let Some(DestinationConfig::Kafka(cluster)) = config.destinations.values().next() else { panic!() };
        let connect = &cluster.groups[0].connect;
        assert_eq!(connect.servers, ["one:9093", "[::1]:9092"]);
        assert_eq!(connect.sasl.as_ref().unwrap().password.current(), password);
        assert!(connect.tls.is_some() && !format!("{config:?}").contains("s3cr3t"));
        assert!(cluster.options.delivery_timeout < config.relay.settings.publish.deadline);
    }
}

#[cfg(feature = "kafka")]
#[test]
fn the_default_window_is_larger_with_kafka() {
    let window = |text: &str| read(text).unwrap().relay.settings.window;

    assert_eq!([WHOLE, CLUSTER, &format!("relay.window = 256\n{CLUSTER}")].map(window), [256, 4000, 256]);
}

#[cfg(feature = "kafka")]
#[test]
fn the_linger_is_that_of_the_library_unless_it_is_set() {
    let options = |text: &str| match read(text).unwrap().destinations.into_values().next() {
        Some(DestinationConfig::Kafka(cluster)) => cluster.options,
        other => panic!("{other:?}"),
    };
    let unset = options(CLUSTER);
    let set = options(&replaced(CLUSTER, "topic = [", "linger_milliseconds = 20\ntopic = ["));

    assert_eq!(unset.linger, consign_broker::kafka::DestinationOptions::new(unset.connect).linger);
    assert_eq!(set.linger.as_millis(), 20);
}

#[cfg(feature = "kafka")]
#[test]
fn each_mistake_is_one_error_at_its_key() {
    const SECOND: &str = "[destination.copy]\ntype = 'kafka'\nurl = 'kafka://one:9093'\ntopic = [{ name = 'a' }]\n\
                          group = [{ name = 'points', topic = 'a' }]\n[[consumer]]";
    const OTHER: &str =
        "[[consumer]]\nname = 'b'\nsource = 'bus'\ngroup = 'points'\nexternal = true\n[[consumer]]";
    let url = "url = \"kafkas:";
    let topic = "topic = [";
    let route = "key = \"orders\" ";
    let long = format!("topic = [{{ name = '{}' }}, ", "a".repeat(250));
    #[rustfmt::skip]
    let cases = [
        ("kafkas://app:s3cr3t@one:9093,[::1]", "amqp://one", "bus.url: unsupported URL scheme"),
        ("app:s3cr3t@", "app@", "bus.url: SASL needs both"),
        ("app:s3cr3t@", ":s3cr3t@", "bus.url: SASL needs both"),
        ("s3cr3t", "s3cr3t/", "bus.url: has a / or an @"),
        ("[::1]", "[::1]/orders", "bus.url: invalid Kafka URL"),
        ("[::1]", "[::1]?password=s3cr3t", "bus.url: invalid Kafka URL"),
        ("[::1]", "", "bus.url: has an invalid host"),
        (url, "sasl_mechanism = 'plain'\nurl = \"kafka:", "bus.sasl_mechanism: \"plain\" would send"),
        (url, "sasl_mechanism = 'gssapi'\nurl = \"kafkas:", "bus.sasl_mechanism: unknown SASL mechanism"),
        ("app:s3cr3t@one:9093,[::1]\"", "one\"\nsasl_mechanism = 'plain'", "bus.sasl_mechanism: has no effect"),
        (url, concat!("tls_ca_file = '", env!("CARGO_MANIFEST_PATH"), "'\nurl = \"kafka:"), "bus.url: TLS files are set"),
        (topic, "compression = 'brotli'\ntopic = [", "bus.compression: unknown compression"),
        (topic, "linger_milliseconds = 101\ntopic = [", "bus.linger_milliseconds: 101 is out of range"),
        (topic, "message_bytes_max = 999\ntopic = [", "bus.message_bytes_max: 999 is out of range"),
        (topic, "topic = [{ name = 'a b' }, ", "topic[0].name: \"a b\" is not a legal"),
        (topic, "topic = [{ name = '..' }, ", "topic[0].name: \"..\" is not a legal"),
        (topic, &long, "is not a legal"),
        (topic, "topic = [{ name = '__consumer_offsets' }, ", "is an internal topic"),
        (topic, "topic = [{ name = 'orders' }, ", "topic[1].name: \"orders\" is used twice"),
        (topic, "topic = [{ name = 'orders_dead' }, ", "topic[2].name: \"orders.dead\" collides"),
        ("partitions = 1", "partitions = 0", "topic[1].partitions: 0 is out of range"),
        ("partitions = 1", "compacted = true", "dead_letter.key: \"orders.dead\" is compacted"),
        ("group = [", "group = [{ name = \"a\\u0000\", topic = 'orders' }, ", "is not a valid group name"),
        ("group = [", "group = [{ name = 'points', topic = 'orders' }, ", "group[1].name: \"points\" is used twice"),
        ("topic = \"orders\"", "topic = 'order'", "group[0].topic: unknown name \"order\""),
        ("topic = \"orders\"", "topic = 'orders', on_lost_records = 'skip'", "on_lost_records: unknown value"),
        (route, "key = 'payments' ", "route[0].key: unknown name \"payments\""),
        (", key = \"orders\" ", " ", "route[0].key: a route to Kafka must name its topic"),
        (route, "key = 'shop/{event_type}' ", "never gives a legal topic name"),
        (route, "key = '{aggregate_id}' ", "would need a topic for each id"),
        (route, "key = '{tenant}' ", "unknown placeholder"),
        ("key = \"orders.dead\"", "key = '{event_type}'", "dead_letter.key: unknown name"),
        ("key = \"orders.dead\"", "key = 'orders'", "is the topic that this consumer reads"),
        ("[[consumer]]", OTHER, "consumer[1].group: consumer \"b\" also reads group"),
        ("[[consumer]]", SECOND, "copy.group[0].name: [destination.bus] has the same cluster"),
    ];
    for (from, to, expected) in cases {
        let found = error_messages(&replaced(CLUSTER, from, to));

        assert!(
            found.len() == 1 && found[0].contains(expected) && !found[0].contains("s3cr3t"),
            "{to}: {found:#?}"
        );
    }
    let strings = "key_converter = 'string', value_converter = 'string'";
    let json = "key_converter = 'json', value_converter = 'json'";
    let no_letter = replaced(CLUSTER, "dead_letter =", "# ");
    for (config, keys, expected) in [
        (CLUSTER, strings.to_owned(), "dead_letter.key: Debezium's format would change"),
        (&no_letter, "value_converter = 'json'".to_owned(), "debezium.key_converter: "),
        (
            &no_letter,
            "key_converter = 'avro', value_converter = 'json'".to_owned(),
            "key_converter: unknown value",
        ),
        (
            &no_letter,
            format!("{strings}, expand_json_payload = true"),
            "expand_json_payload: needs value_converter",
        ),
        (&no_letter, format!("{json}, envelope = ['payload']"), "envelope: \"payload\" is used twice"),
        (
            &no_letter,
            format!("{json}, envelope = ['a'], numeric_fields = ['b']"),
            "numeric_fields: unknown name",
        ),
    ] {
        let found = error_messages(&replaced(config, topic, &format!("debezium = {{ {keys} }}\n{topic}")));

        assert!(found.len() == 1 && found[0].contains(expected), "{keys}: {found:#?}");
    }
    let valid = replaced(CLUSTER, route, "key = 'outbox.event.{aggregate_type}' ");
    assert_eq!(error_messages(&valid), [""; 0]);
    let three = CLUSTER.replace("kafkas:", "").replace("key = \"orders", "key = \"refunds");
    assert_eq!(error_messages(&three).len(), 3, "an invalid URL hides no other error");
}
