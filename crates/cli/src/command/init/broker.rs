//! Writes the destination and the route, so that every event arrives somewhere, and checks the destination.

use std::net::IpAddr;

#[cfg(feature = "kafka")]
use anyhow::Context;
use anyhow::ensure;
use consign_config::internal::{check_publish_paths, is_unreachable};
use consign_config::{ConnectionUrl, DestinationConfig, topology};
use consign_core::finding::{Finding, Severity};
use consign_store::Database;

use super::arguments::{Arguments, DUPLICATES, KINDS};
use super::destination_keys::{require_connection, write_connection, write_debezium_format};
use super::draft::{Draft, Mode, Usage, usage};
use super::mode::{self, ORDER_KEEPING_TYPES};
use super::poller::{self, Broker};
use super::rocketmq::{self, WITHOUT_PROXY};
use super::source::PROPERTIES;
use crate::command::doctor;

/// Where the config sends its events.
#[derive(Clone, Copy)]
pub enum Destination {
    New,
    /// A topic, queue or exchange that already has its consumers.
    Existing,
    /// The endpoint of `--push-to`.
    Handler,
}

/// Writes the destinations and routes. `name` is the database's name, from which the default names are made.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    name: &str,
) -> anyhow::Result<Destination> {
    if arguments.broker.is_none() && arguments.name_server.is_some() {
        return write_and_check(draft, arguments, database, name, WITHOUT_PROXY).await;
    }
    let question = format!("Where do events go ({KINDS})?");
    let flag = "--broker URL, or --push-to URL to do without a broker. For RocketMQ, --name-server HOST:PORT is enough";
    let mut given = draft.ask(arguments.broker.as_deref(), &question, flag, None)?;
    loop {
        let before = draft.clone();
        match write_and_check(draft, arguments, database, name, &given).await {
            Ok(destination) => return Ok(destination),
            Err(error) => {
                *draft = before;
                given = draft.ask_again(error, &question)?;
            }
        }
    }
}

async fn write_and_check(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    name: &str,
    given: &str,
) -> anyhow::Result<Destination> {
    let scheme = draft.resolved(given).split(':').next().unwrap_or_default().to_owned();
    reject_unused_flags(draft, arguments, &scheme)?;
    let broker = Broker::of(&scheme);
    let leader_keeps_order =
        given == WITHOUT_PROXY || broker.is_some_and(|it| ORDER_KEEPING_TYPES.contains(&it.kind()));
    mode::section(draft, arguments, leader_keeps_order)?;
    if let Some(broker) = broker
        && poller::section(draft, arguments, database, broker, given).await?
    {
        return Ok(Destination::Existing);
    }
    write_new(draft, arguments, given, name).await?;
    check(draft).await.map(|()| Destination::New)
}

/// Writes `[destination.main]` for the scheme of the broker's URL, and one route for all events.
#[cfg_attr(
    not(feature = "kafka"),
    expect(clippy::unused_async, reason = "only Kafka is asked about its topic")
)]
async fn write_new(
    draft: &mut Draft,
    arguments: &Arguments,
    given: &str,
    database: &str,
) -> anyhow::Result<()> {
    // `given` may be `${NAME}`, which the config keeps. `url` is its value.
    let url = draft.resolved(given).to_owned();
    let ask_name = |draft: &Draft, what: &str| {
        let question = format!("What is the name of the {what}?");
        let is_fifo = draft.is_ordered() && (url.starts_with("sqs") || url.starts_with("sns"));
        let default = format!("{database}-events{}", if is_fifo { ".fifo" } else { "" });
        draft.ask(
            arguments.name.as_deref().or(arguments.poller.queue.as_deref()),
            &question,
            "--name NAME",
            Some(&default),
        )
    };
    let quoted = |text: &str| toml::Value::from(text).to_string();
    let mut topic = None;
    draft.add("\n[destination.main]");
    match url.split_once(':').unwrap_or_default() {
        ("amqp" | "amqps", _) => {
            let name = ask_name(draft, "exchange and its first queue")?;
            let (name, dead) = (quoted(&name), quoted(&format!("{name}-dead")));
            write_connection(draft, arguments, "rabbitmq", given)?;
            draft.add(&format!(
                "exchange = {{ name = {name}, type = \"topic\" }}\n\n\
                 # Keeps every event until a consumer takes it. Give each consuming service a queue like this one, and\n\
                 # keep no queue that nothing reads.\n\
                 [[destination.main.queue]]\nname = {name}\nbindings = [\"#\"]    # or event types, such as \"OrderPaid\"\n\
                 # RabbitMQ moves a message here if it is rejected, or after 20 redeliveries.\n\
                 dead_letter_queue = {dead}"
            ));
            if matches!(draft.mode, Mode::Exclusive | Mode::Ordered) {
                draft.add(
                    "# Two active consumers would reorder the events. The cost: further consumer processes only stand by,\n\
                     # and add no throughput. RabbitMQ cannot change this setting once the queue exists.\n\
                     single_active_consumer = true",
                );
            }
        }
        ("rocketmq" | "rocketmqs", _) => {
            let name = ask_name(
                draft,
                if given == WITHOUT_PROXY { "topic" } else { "topic and its first consumer group" },
            )?;
            write_connection(draft, arguments, "rocketmq", given)?;
            rocketmq::write_topic(draft, given, &quoted(&name));
            topic = Some(name);
        }
        ("kafka" | "kafkas", _) if draft.debezium.is_some() && arguments.name.is_none() => {
            write_connection(draft, arguments, "kafka", given)?;
            write_debezium_format(draft, arguments)?;
            topic = Some("outbox.event.{aggregate_type}".into());
        }
        ("kafka" | "kafkas", _) => {
            write_connection(draft, arguments, "kafka", given)?;
            // This fails in a build without Kafka.
            draft.config()?;
            let name = ask_name(draft, "topic")?;
            #[cfg(feature = "kafka")]
            kafka_topic(draft, &name).await?;
            topic = Some(name);
        }
        (kind @ ("sqs" | "sns"), _) => {
            let name = ask_name(draft, if kind == "sqs" { "queue" } else { "topic and its first queue" })?;
            write_connection(draft, arguments, kind, given)?;
            draft.add(&aws_topology(kind, &quoted(&name)));
            topic = Some(name);
        }
        ("http" | "https", _) => http(draft, arguments, given, &url)?,
        ("embedded", path) => {
            let name = quoted(&ask_name(draft, "first queue")?);
            draft.set("type", "embedded");
            draft.set("path", path);
            draft.add(&format!("queue = [{{ name = {name}, bindings = [\"*\"] }}]    # keeps every event until a consumer takes it"));
        }
        _ => return Err(usage(format!("--broker has an unknown scheme: write {KINDS}"))),
    }
    draft.add("\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"");
    if let Some(topic) = topic {
        draft.set("key", topic);
    }
    Ok(())
}

/// Fails if a flag would have no effect on a broker with this URL scheme.
fn reject_unused_flags(draft: &Draft, arguments: &Arguments, scheme: &str) -> anyhow::Result<()> {
    let is_http = scheme.starts_with("http");
    let is_kafka = scheme.starts_with("kafka");
    let imitates_debezium = is_kafka && draft.debezium.is_some() && arguments.name.is_none();
    let debezium = "Debezium's table with Kafka, and without --name";
    let is_amqp = scheme.starts_with("amqp");
    let has_topics = Broker::of(scheme).is_some_and(|broker| broker.noun() == "topic");
    let poller = &arguments.poller;
    let route = poller.route.first().map(|(_, name)| name.clone());
    let property = arguments
        .column
        .iter()
        .map(|(standard, _)| standard.clone())
        .find(|standard| PROPERTIES.iter().any(|(it, _)| it == standard));
    for (flag, value, applies, purpose) in [
        ("--topic", &poller.topic, has_topics, "Kafka, RocketMQ and SNS"),
        ("--queue", &poller.queue, !has_topics && !is_http, "RabbitMQ, SQS and the embedded queue"),
        ("--exchange", &poller.exchange, is_amqp, "RabbitMQ"),
        ("--exchange-column", &poller.exchange_column, is_amqp, "RabbitMQ"),
        ("--routing-key", &poller.routing_key, is_amqp, "RabbitMQ"),
        ("--route", &route, Broker::of(scheme).is_some(), "a broker on a server"),
        ("--name", &arguments.name, !is_http, "a broker"),
        ("--name-server", &arguments.name_server, scheme.starts_with("rocketmq"), "RocketMQ"),
        ("--access-key", &arguments.access_key, arguments.broker.is_none(), "--name-server without --broker"),
        ("--column for the tag or the keys", &property, scheme.starts_with("rocketmq"), "RocketMQ"),
        ("--sasl-mechanism", &arguments.sasl_mechanism, is_kafka, "Kafka"),
        ("--key-converter", &arguments.key_converter, imitates_debezium, debezium),
        ("--value-converter", &arguments.value_converter, imitates_debezium, debezium),
        ("--tls-ca-file", &arguments.tls_ca_file, !matches!(scheme, "embedded" | "sqs" | "sns"), "a server"),
        ("--allow-network", &arguments.allow_network, is_http, "an HTTP endpoint"),
        ("--duplicates", &arguments.duplicates, is_http, "an HTTP endpoint"),
    ] {
        ensure!(value.is_none() || applies, Usage(format!("{flag} applies only to {purpose}: remove it")));
    }
    Ok(())
}

/// Declares the topic as it exists, or as the cluster can create it.
#[cfg(feature = "kafka")]
async fn kafka_topic(draft: &mut Draft, name: &str) -> anyhow::Result<()> {
    consign::kafka::check_topic_name(name).map_err(|error| usage(format!("--name: {error}")))?;
    let Some((_, DestinationConfig::Kafka(cluster))) = draft.config()?.destinations.pop_first() else {
        unreachable!("the section was just written");
    };
    let topic = cluster.admin()?.topic_or_default(name).await;
    let topic = topic.context("cannot use --broker, so nothing was written")?;
    super::destination_keys::write_kafka_size_limit(draft, &cluster, vec![name.into()]).await?;
    let partitions = topic.partitions;
    let replicas = topic.replicas;
    draft.add(&format!(
        "topic = [{{ name = \"{name}\", partitions = {partitions}, replicas = {replicas} }}]\n\
         # Give each consumer a group: group = [{{ name = \"billing\", topic = \"{name}\" }}]"
    ));
    if replicas < 3 {
        draft.notes.push(format!(
            "the topic has replicas = {replicas}. In production, use 3 brokers and 3 replicas."
        ));
    }
    Ok(())
}

/// Returns the keys for one queue, or for one topic with a subscribed queue. `name` is quoted.
fn aws_topology(kind: &str, name: &str) -> String {
    let keys = match kind {
        "sns" => format!("topic = [{{ name = {name} }}]\nqueue = [{{ name = {name}, topics = [{name}] }}]"),
        _ => format!("queue = [{{ name = {name} }}]"),
    };
    format!("# To keep the order of each aggregate's events, end the names in .fifo.\n{keys}")
}

/// Writes an HTTP destination. A private or unencrypted endpoint needs its network in `allow_networks`.
fn http(draft: &mut Draft, arguments: &Arguments, given: &str, url: &str) -> anyhow::Result<()> {
    write_connection(draft, arguments, "http", given)?;
    let origin: Vec<&str> = url.split(['/', '?']).take(3).collect();
    let host =
        ConnectionUrl::parse(&origin.join("/"), |_| None).map(|origin| origin.host).unwrap_or_default();
    let networks = match &arguments.allow_network {
        Some(network) => vec![network.clone()],
        None if host == "localhost" => vec!["127.0.0.0/8".into(), "::1".into()],
        None if host.parse::<IpAddr>().is_ok() => vec![host],
        None if url.starts_with("https:") => Vec::new(),
        None => vec![draft.ask(
            None,
            "The URL is not encrypted. In which network is its host?",
            "--allow-network CIDR",
            None,
        )?],
    };
    if !networks.is_empty() {
        draft.set("allow_networks", networks);
    }
    let question = "If the endpoint gets a request twice, is that harmful or harmless?";
    let answer =
        draft.ask(arguments.duplicates.as_deref(), question, "--duplicates harmless", Some(DUPLICATES[0]))?;
    draft.add("# After a timeout, \"harmless\" repeats the request, and \"harmful\" leaves it to `consign calls list`.");
    draft.set("duplicates", answer);
    Ok(())
}

/// Fails if a broker is unreachable, or has objects that conflict with the config.
async fn check(draft: &mut Draft) -> anyhow::Result<()> {
    let config = draft.config()?;
    let (name, destination) = config.destinations.first_key_value().expect("the section was just written");
    let mut errors = match destination.kind() {
        "rabbitmq" | "kafka" | "sqs" | "sns" => check_publish_paths(&config).await?,
        "rocketmq" => {
            require_connection(draft).await?;
            check_publish_paths(&config).await?
        }
        _ => {
            // The user may not have written the receiving service yet.
            let reason = topology::unreachable(&config, name).await;
            draft
                .notes
                .extend(reason.map(|why| format!("events wait until the endpoint is reachable: {why}")));
            Vec::new()
        }
    };
    let is_missing = |finding: &Finding| finding.code.ends_with("-missing");
    let is_new = match destination {
        DestinationConfig::Embedded(file) => !file.path.exists(),
        _ => errors.iter().any(is_missing),
    };
    if is_new {
        draft.notes.push(
            "the destination is new, and nothing reads it yet. Events wait there for a consumer.".into(),
        );
    }
    if matches!(destination, DestinationConfig::RocketMq(_)) {
        // The name server has answered, so the config is right. `doctor` judges the settings of the brokers.
        draft.errors.extend(errors.into_iter().filter(is_unreachable));
        return Ok(());
    }
    // Missing objects are expected: `consign topology apply` creates them.
    errors.retain(|finding| finding.severity == Severity::Error && !is_missing(finding));
    let lines: String = errors.iter().map(doctor::lines).collect();
    ensure!(
        errors.is_empty(),
        "cannot use the broker, so nothing was written\n{lines}Check --broker and --name. To use an existing topic, queue \
         or exchange as it is, pass --topic, --queue or --exchange instead of --name."
    );
    Ok(())
}
