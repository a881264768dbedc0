//! Validation of SQS and SNS destinations, and of IAM logins.

use super::*;

const TOPICS: &str = r#"store.url = "sqlite:points.db"
route = [{ event_type = "*", destination = "bus", key = "orders" }]

[destination.bus]
type = "sns"
url = "sns://eu-west-1/123456789012"
topic = [{ name = "orders" }, { name = "dead" }]
queue = [{ name = "points", topics = ["orders"] }]

[[consumer]]
name = "points"
source = "bus"
queue = "points"
dead_letter = { destination = "bus", key = "dead" }
key = "{event_id}"
compare = []
statements = "none"
"#;

const RDS: &str = r#"[store]
url = "postgres://app@shop.example/shop"
tls = "verified"
aws_iam_region = "eu-west-1"
"#;

#[cfg(not(feature = "aws"))]
#[test]
fn a_build_without_aws_names_the_feature() {
    for text in [TOPICS, RDS] {
        let found = error_messages(text);

        assert!(found.len() == 1 && found[0].contains("--features aws"), "{found:?}");
    }
}

#[cfg(feature = "aws")]
fn assert_one_error(text: &str, (from, to, expected): (&str, &str, &str)) {
    let found = error_messages(&replaced(text, from, to));

    assert!(
        found.len() == 1 && found[0].contains(expected) && !found[0].contains("s3cr3t"),
        "{to}: {found:?}"
    );
}

#[cfg(feature = "aws")]
#[test]
fn each_mistake_in_a_destination_has_one_error() {
    read(TOPICS).unwrap();
    for case in [
        ("sns://", "sqs://", "unsupported URL scheme"),
        ("sns://", "sns://key:s3cr3t@", "it takes no credentials"),
        ("/123456789012", "/1234", "12 digits"),
        ("eu-west-1", "sns.amazonaws.com", "write sqs://REGION/ACCOUNT"),
        ("789012", "789012?endpoint=ftp://host", "the only parameter is endpoint"),
        ("{ name = \"dead\" }", "{ name = \"dead\" }, { name = \"dead\" }", "used twice"),
        ("{ name = \"dead\" }", "{ name = \"dead\" }, { name = \"a.b\" }", "not a legal topic name"),
        ("topics = [\"orders\"]", "topics = [\"order\"]", "did you mean \"orders\""),
        ("queue = [", "queue = [{ name = \"a.fifo\", topics = [\"orders\"] }, ", "cannot subscribe"),
        ("queue = [", "queue = [{ name = \"a\", visibility_seconds = 0 }, ", "out of range"),
        (", key = \"orders\"", "", "must name its topic"),
        ("key = \"orders\"", "key = \"{aggregate_id}\"", "does not give a legal topic name"),
        ("key = \"orders\"", "key = \"invoices\"", "add it to the topics"),
        ("key = \"dead\"", "key = \"orders\"", "would return forever"),
    ] {
        assert_one_error(TOPICS, case);
    }
}

#[cfg(feature = "aws")]
#[test]
fn ordered_mode_warns_of_a_standard_topic() {
    let warns = |text: &str| read(text).unwrap().findings.iter().any(|finding| finding.code == "order-lost");
    let ordered = format!("relay.mode = \"ordered\"\n{TOPICS}");

    assert_eq!(
        [TOPICS, &ordered, &ordered.replace("orders\"", "orders.fifo\"")].map(warns),
        [false, true, false]
    );
}

#[cfg(feature = "aws")]
#[test]
fn exclusive_mode_warns_also_of_a_fifo_topic() {
    let exclusive = format!("relay.mode = 'exclusive'\n{TOPICS}")
        .replace("sqlite:points.db", "mysql://app@localhost/points");

    let findings = read(&exclusive.replace("orders\"", "orders.fifo\"")).unwrap().findings;

    let finding = findings.iter().find(|finding| finding.code == "order-lost").unwrap();
    assert!(finding.fix.starts_with("set relay.mode = \"ordered\"; or"), "{finding:?}");
}

#[cfg(feature = "aws")]
#[test]
fn a_login_to_rds_needs_verified_tls_and_a_user_without_a_password() {
    let config = read(RDS).unwrap();
    let url = config.store.database.server_url().unwrap();
    assert!(url.client_password().unwrap().is_generated());
    for case in [
        ("tls = \"verified\"", "", "needs verified TLS"),
        ("\"verified\"", "\"off\"", "needs verified TLS"),
        ("app@", "app:s3cr3t@", "has no password"),
        ("app@", "", "needs a database account"),
        ("eu-west-1", "Ireland", "invalid AWS region"),
    ] {
        assert_one_error(RDS, case);
    }
}

#[cfg(feature = "aws")]
#[test]
fn an_outbox_and_another_service_can_have_their_own_login_to_rds() {
    const LOGIN: &str = "url = 'postgres://reader@shard.example/shop'\naws_iam_region = 'eu-west-2'\n";
    let is_token = |database: &crate::Database| {
        let url = database.server_url().unwrap();
        url.client_password().unwrap().is_generated()
    };
    let text = format!("{RDS}[[outbox]]\nname = 'shard'\n{LOGIN}[database.other]\n{LOGIN}");

    let config = read(&text).unwrap();

    assert!(is_token(config.outboxes[0].database.as_ref().unwrap()));
    assert!(is_token(&config.neighbours["other"].store.as_ref().unwrap().database));
    let outbox = format!("{RDS}[[outbox]]\nname = 'shard'\n{LOGIN}");
    assert_one_error(&outbox, ("reader@", "reader:s3cr3t@", "has no password"));
    assert_one_error(&outbox, ("url = 'postgres://reader@shard.example/shop'", "", "with its own url"));
}

#[cfg(feature = "aws")]
#[test]
fn an_unencrypted_endpoint_on_another_machine_is_reported_until_fixed() {
    let warns = |endpoint: &str| {
        let config = read(&TOPICS.replace("123456789012", &format!("123456789012?endpoint={endpoint}")));
        config.unwrap().findings.iter().any(|finding| finding.code == "endpoint-unencrypted")
    };

    assert_eq!(
        ["http://aws.example", "https://aws.example", "http://127.0.0.1:1"].map(warns),
        [true, false, false]
    );
}

#[cfg(all(feature = "aws", feature = "kafka"))]
#[test]
fn a_login_to_msk_needs_tls_and_excludes_other_logins() {
    const MSK: &str = "store.url = 'sqlite:a.db'\n[destination.bus]\ntype = 'kafka'\nurl = 'kafkas://b-1:9098'\n\
                       aws_iam_region = 'eu-west-1'\n";
    let Some(DestinationConfig::Kafka(cluster)) = read(MSK).unwrap().destinations.into_values().next() else {
        panic!()
    };
    assert_eq!(cluster.options.connect.sasl, Some(consign_broker::kafka::Sasl::with_aws_iam("eu-west-1")));
    assert_one_error(MSK, ("kafkas", "kafka", "needs TLS"));
    assert_one_error(MSK, ("b-1", "app:s3cr3t@b-1", "has another login"));
}

#[test]
fn an_unknown_type_is_named_instead_of_the_keys_that_depend_on_it() {
    let found = error_messages(
        "store.url = 'sqlite:points.db'\n[destination.bus]\ntype = 'SQS'\nurl = 'sqs://eu-west-1/123456789012'\n\
         queue = [{ name = 'orders', visibility_seconds = 60 }]",
    );

    assert!(
        matches!(&found[..], [only] if only.contains("bus.type: unknown value \"SQS\"") && only.contains("sqs")),
        "{found:?}"
    );
}
