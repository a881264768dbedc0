//! The step of `consign init` that decides where events go. It appends `[destination.*]` and `[[route]]` to the
//! [`Draft`], the text of the new config, and creates nothing on the broker.
//!
//! [`section`] asks for the broker's URL, and then takes these steps:
//!
//! 1. It rejects the flags that do not apply to this kind of broker.
//! 2. [`mode`] chooses the relay mode, which depends on whether the broker keeps the order.
//! 3. If events go to an existing topic, queue or exchange, [`poller`] writes that, and the work ends here. The
//!    *poller* is the application's program that has published the table so far.
//! 4. Otherwise [`write_new`] declares a new destination, and [`check_new`] compares it with the broker.
//!
//! `given_url` is the URL as the user wrote it. It may be `${NAME}`, which the config keeps and [`Draft::resolved`]
//! expands. For RocketMQ with only `--name-server`, it is the placeholder [`WITHOUT_PROXY`].

use std::net::IpAddr;

#[cfg(feature = "kafka")]
use anyhow::Context;
use anyhow::ensure;
use consign_config::topology::publish_path::{check_publish_paths, is_unreachable};
use consign_config::{ConnectionUrl, DestinationConfig, topology};
use consign_core::finding::{Finding, Severity};
use consign_store::Database;

use super::arguments::{Arguments, DUPLICATES, KINDS};
use super::destination_keys::{require_connection, write_connection, write_debezium_format};
use super::draft::{Draft, Usage, usage};
use super::mode;
use super::poller::{self, PollerBroker};
use super::rocketmq::{self, WITHOUT_PROXY};
use super::source::PROPERTIES;
use crate::command::doctor;

/// Where the config sends its events. This decides the next steps that `init` recommends.
#[derive(Clone, Copy)]
pub enum ChosenDestination {
    /// A destination that `init` has declared, and whose objects `consign topology apply` creates.
    New,
    /// A topic, queue or exchange that already has its consumers.
    Existing,
    /// The endpoint of `--push-to`.
    Handler,
}

/// Writes the destinations and routes. If the broker cannot be used, restores the draft and asks for another URL.
///
/// `database` is `None` for a SQLite file that does not exist yet. `database_name` starts the default names.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    database_name: &str,
) -> anyhow::Result<ChosenDestination> {
    if arguments.broker.is_none() && arguments.name_server.is_some() {
        return write_and_check(draft, arguments, database, database_name, WITHOUT_PROXY).await;
    }
    let question = format!("Where do events go ({KINDS})?");
    let flag = "--broker URL, or --push-to URL to do without a broker. For RocketMQ, --name-server HOST:PORT is enough";
    let mut given_url = draft.ask(arguments.broker.as_deref(), &question, flag, None)?;
    loop {
        let before = draft.clone();
        match write_and_check(draft, arguments, database, database_name, &given_url).await {
            Ok(destination) => return Ok(destination),
            Err(error) => {
                *draft = before;
                given_url = draft.ask_again(error, &question)?;
            }
        }
    }
}

/// Makes one attempt with one URL. After an error, the draft may be partly written.
async fn write_and_check(
    draft: &mut Draft,
    arguments: &Arguments,
    database: Option<&Database>,
    database_name: &str,
    given_url: &str,
) -> anyhow::Result<ChosenDestination> {
    let scheme = draft.resolved(given_url).split(':').next().unwrap_or_default().to_owned();
    reject_unused_flags(draft, arguments, &scheme)?;
    // `None` for HTTP and the embedded queue, which always get a new destination.
    let broker = PollerBroker::of(&scheme);
    if let Some(broker) = broker
        && poller::section(draft, arguments, database, broker, given_url).await?
    {
        mode::section(draft, arguments)?;
        return Ok(ChosenDestination::Existing);
    }
    write_new(draft, arguments, given_url, database_name).await?;
    mode::section(draft, arguments)?;
    check_new(draft).await.map(|()| ChosenDestination::New)
}

/// Writes `[destination.main]` for the scheme of the broker's URL, and one route for all events.
#[cfg_attr(
    not(feature = "kafka"),
    expect(clippy::unused_async, reason = "only Kafka is asked about its topic")
)]
async fn write_new(
    draft: &mut Draft,
    arguments: &Arguments,
    given_url: &str,
    database_name: &str,
) -> anyhow::Result<()> {
    let url = draft.resolved(given_url).to_owned();
    let ask_name = |draft: &Draft, what: &str| {
        let question = format!("What is the name of the {what}?");
        let is_fifo = draft.keeps_order && (url.starts_with("sqs") || url.starts_with("sns"));
        let default = format!("{database_name}-events{}", if is_fifo { ".fifo" } else { "" });
        draft.ask(
            arguments.name.as_deref().or(arguments.poller.queue.as_deref()),
            &question,
            "--name NAME",
            Some(&default),
        )
    };

    // The topic or SQS queue that the route must name. Other destinations use the route's default key.
    let mut route_key = None;
    draft.add("\n[destination.main]");
    match url.split_once(':').unwrap_or_default() {
        ("amqp" | "amqps", _) => {
            let name = ask_name(draft, "exchange and its first queue")?;
            write_connection(draft, arguments, "rabbitmq", given_url)?;
            write_rabbitmq_topology(draft, &name);
        }
        ("rocketmq" | "rocketmqs", _) => {
            let name = ask_name(
                draft,
                if given_url == WITHOUT_PROXY { "topic" } else { "topic and its first consumer group" },
            )?;
            write_connection(draft, arguments, "rocketmq", given_url)?;
            rocketmq::write_topic(draft, given_url, &quoted(&name));
            route_key = Some(name);
        }
        // Debezium's table keeps the connector's topics and record format, so that its consumers need no change.
        ("kafka" | "kafkas", _) if draft.debezium.is_some() && arguments.name.is_none() => {
            write_connection(draft, arguments, "kafka", given_url)?;
            write_debezium_format(draft, arguments)?;
            route_key = Some("outbox.event.{aggregate_type}".into());
        }
        ("kafka" | "kafkas", _) => {
            write_connection(draft, arguments, "kafka", given_url)?;
            // Validate now, so that a build without Kafka fails before it asks for a topic.
            draft.config()?;
            let name = ask_name(draft, "topic")?;
            #[cfg(feature = "kafka")]
            write_kafka_topic(draft, &name).await?;
            route_key = Some(name);
        }
        (kind @ ("sqs" | "sns"), _) => {
            let name = ask_name(draft, if kind == "sqs" { "queue" } else { "topic and its first queue" })?;
            write_connection(draft, arguments, kind, given_url)?;
            draft.add(&aws_topology(kind, &quoted(&name)));
            route_key = Some(name);
        }
        ("http" | "https", _) => write_http(draft, arguments, given_url, &url)?,
        ("embedded", path) => {
            let name = quoted(&ask_name(draft, "first queue")?);
            draft.set("type", "embedded");
            draft.set("path", path);
            draft.add(&format!("queue = [{{ name = {name}, bindings = [\"*\"] }}]    # keeps every event until a consumer takes it"));
        }
        _ => return Err(usage(format!("--broker has an unknown scheme: write {KINDS}"))),
    }

    draft.add("\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"");
    if let Some(key) = route_key {
        draft.set("key", key);
    }
    Ok(())
}

/// Returns `text` as a TOML string.
fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

/// Declares an exchange, and a queue of the same name that receives all its messages.
fn write_rabbitmq_topology(draft: &mut Draft, name: &str) {
    let dead = quoted(&format!("{name}-dead"));
    let name = quoted(name);
    draft.add(&format!(
        "exchange = {{ name = {name}, type = \"topic\" }}\n\n\
         # Keeps every event until a consumer takes it. Give each consuming service a queue like this one, and\n\
         # keep no queue that nothing reads.\n\
         [[destination.main.queue]]\nname = {name}\nbindings = [\"#\"]    # or event types, such as \"OrderPaid\"\n\
         # RabbitMQ moves a message here if it is rejected, or after 20 redeliveries.\n\
         dead_letter_queue = {dead}"
    ));
    if draft.keeps_order {
        draft.add(
            "# Two active consumers would reorder the events. The cost: further consumer processes only stand by,\n\
             # and add no throughput. RabbitMQ cannot change this setting once the queue exists.\n\
             single_active_consumer = true",
        );
    }
}

/// Fails if a flag would have no effect on a broker with this URL scheme.
fn reject_unused_flags(draft: &Draft, arguments: &Arguments, scheme: &str) -> anyhow::Result<()> {
    let is_http = scheme.starts_with("http");
    let is_kafka = scheme.starts_with("kafka");
    let imitates_debezium = is_kafka && draft.debezium.is_some() && arguments.name.is_none();
    let debezium = "Debezium's table with Kafka, and without --name";
    let is_amqp = scheme.starts_with("amqp");
    let has_topics = PollerBroker::of(scheme).is_some_and(|broker| broker.noun() == "topic");

    let poller = &arguments.poller;
    let route = poller.route.first().map(|(_, name)| name.clone());
    let rocketmq_property = arguments
        .column
        .iter()
        .map(|(standard, _)| standard.clone())
        .find(|standard| PROPERTIES.iter().any(|(it, _)| it == standard));

    // Each row has a flag, its value if given, whether it applies here, and the words for where it does apply.
    for (flag, value, applies, purpose) in [
        ("--topic", &poller.topic, has_topics, "Kafka, RocketMQ and SNS"),
        ("--queue", &poller.queue, !has_topics && !is_http, "RabbitMQ, SQS and the embedded queue"),
        ("--exchange", &poller.exchange, is_amqp, "RabbitMQ"),
        ("--exchange-column", &poller.exchange_column, is_amqp, "RabbitMQ"),
        ("--routing-key", &poller.routing_key, is_amqp, "RabbitMQ"),
        ("--route", &route, PollerBroker::of(scheme).is_some(), "a broker on a server"),
        ("--name", &arguments.name, !is_http, "a broker"),
        ("--name-server", &arguments.name_server, scheme.starts_with("rocketmq"), "RocketMQ"),
        ("--access-key", &arguments.access_key, arguments.broker.is_none(), "--name-server without --broker"),
        ("--column for the tag or the keys", &rocketmq_property, scheme.starts_with("rocketmq"), "RocketMQ"),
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

/// Declares the topic with its current partitions and replicas. A new topic gets defaults that fit the cluster.
#[cfg(feature = "kafka")]
async fn write_kafka_topic(draft: &mut Draft, name: &str) -> anyhow::Result<()> {
    consign_broker::kafka::check_topic_name(name).map_err(|error| usage(format!("--name: {error}")))?;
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
    format!("# Only names that end in .fifo keep the order of each aggregate's events.\n{keys}")
}

/// Writes an HTTP destination. A private or unencrypted endpoint needs its network in `allow_networks`.
fn write_http(draft: &mut Draft, arguments: &Arguments, given_url: &str, url: &str) -> anyhow::Result<()> {
    write_connection(draft, arguments, "http", given_url)?;

    // Keep only `scheme://host:port`, whose three pieces include the empty one between the slashes.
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

/// Checks the destination that [`write_new`] has written. The effect of a problem depends on its kind:
///
/// - RabbitMQ, Kafka, SQS and SNS: fails on any error other than a missing object.
/// - RocketMQ: fails only if its name server or proxy does not answer.
/// - HTTP and the embedded queue: an unreachable destination only gets a note.
async fn check_new(draft: &mut Draft) -> anyhow::Result<()> {
    let config = draft.config()?;
    let (name, destination) = config.destinations.first_key_value().expect("the section was just written");
    let mut findings = match destination.kind() {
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
        _ => findings.iter().any(is_missing),
    };
    if is_new {
        draft.notes.push(
            "the destination is new, and nothing reads it yet. Events wait there for a consumer.".into(),
        );
    }

    if matches!(destination, DestinationConfig::RocketMq(_)) {
        // The name server has answered, so the config is worth writing. An unreachable broker behind it is listed
        // for the user to fix, and the other findings are left to `doctor`.
        draft.errors.extend(findings.into_iter().filter(is_unreachable));
        return Ok(());
    }

    // Missing objects are expected: `consign topology apply` creates them.
    findings.retain(|finding| finding.severity == Severity::Error && !is_missing(finding));
    let lines: String = findings.iter().map(doctor::lines).collect();
    ensure!(
        findings.is_empty(),
        "cannot use the broker, so nothing was written\n{lines}Check --broker and --name. To use an existing topic, queue \
         or exchange as it is, pass --topic, --queue or --exchange instead of --name."
    );
    Ok(())
}
