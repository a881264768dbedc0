//! Checks that the poller's topics, queues and exchanges exist, and writes them into the config as they are.
//!
//! `init` looks such an *object* up by declaring it in a throwaway config, the *probe*, and reading the findings of
//! that config's topology check. A parameter `noun` is the kind of object: `topic`, `queue` or `exchange`.
//!
//! The *poller* is the program that consign replaces. A *target* is a topic or queue that a route key names
//! directly, without a named RabbitMQ exchange in between.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use consign_config::parts::rocketmq::lookup_admin;
use consign_config::topology::publish_path::{check_publish_paths, is_unreachable};
use consign_config::{DestinationConfig, RocketMqConfig, topology};
use consign_core::finding::{Finding, Severity};
use toml::Table;

use super::route::{PollerBroker, PollerRoute};
use super::rows::{PollerRows, resolve};
use crate::command::init::arguments::Arguments;
use crate::command::init::destination_keys;
use crate::command::init::draft::{Draft, Usage, usage};

/// Each exchange needs a destination, and each destination a connection.
const EXCHANGES_MAX: usize = 64;

/// A broker that has answered.
pub struct ReachedBroker {
    broker: PollerBroker,
    /// The config's lines for the connection.
    connection_lines: String,
    /// A draft that ends with a destination without any objects.
    probe: Draft,
}

impl ReachedBroker {
    /// Fails unless the broker answers. Adds no text to `draft`: the connection's lines are set aside, because
    /// [`Self::write`] repeats them for each destination.
    pub async fn connect(
        draft: &mut Draft,
        arguments: &Arguments,
        broker: PollerBroker,
        url: &str,
    ) -> anyhow::Result<Self> {
        let end = draft.text.len();
        destination_keys::write_connection(draft, arguments, broker.kind(), url)?;
        let connection_lines = draft.text.split_off(end).trim_end().to_owned();
        let mut probe = draft.clone();
        probe.add(&format!("[destination.main]\n{connection_lines}"));
        destination_keys::require_connection(&probe).await?;
        Ok(Self { broker, connection_lines, probe })
    }

    /// Returns the config's entry for an object of which only the name is known.
    fn entry(&self, name: &str) -> Table {
        let mut entry = Table::from_iter([("name".into(), name.into())]);
        if self.broker == PollerBroker::RabbitMq {
            entry.insert("declared_elsewhere".into(), true.into());
        }
        entry
    }

    /// Returns the names of the topics, queues or exchanges about which the broker's check reports `code`.
    async fn with_finding(
        &self,
        noun: &str,
        names: &BTreeSet<String>,
        code: &str,
    ) -> anyhow::Result<BTreeSet<String>> {
        if names.is_empty() {
            return Ok(BTreeSet::new());
        }

        let mut probe = self.probe.clone();
        let key = if noun == "exchange" { "other_exchange" } else { noun };
        probe.set(key, names.iter().map(|name| self.entry(name)).collect::<Vec<_>>());
        let config = probe.config().map_err(|error| {
            usage(format!(
                "{error}\nPass the {noun}'s plain name, without a URL or an ARN. If a column holds those, add \
                 --column route_key= --{noun} NAME, and afterwards set columns.route_key to an SQL expression."
            ))
        })?;

        let findings = topology::check(&config).await?;
        // A lookup that has failed does not show that the object exists.
        if let Some(Finding { subject, text, fix, .. }) = findings.iter().find(|it| is_unreachable(it)) {
            bail!("cannot look up the {noun}s, so nothing was written: {subject}: {text}; {fix}");
        }

        let is_reported = |name: &&String| {
            findings.iter().any(|it| it.code == code && it.subject.starts_with(&format!("{noun} {name:?}")))
        };
        Ok(names.iter().filter(is_reported).cloned().collect())
    }

    /// Returns those of `names` that do not exist on the broker.
    pub async fn missing(&self, noun: &str, names: &BTreeSet<String>) -> anyhow::Result<BTreeSet<String>> {
        let Some((_, DestinationConfig::RocketMq(cluster))) = self.probe.config()?.destinations.pop_first()
        else {
            return self.with_finding(noun, names, &format!("{noun}-missing")).await;
        };
        // A topic may be on only some brokers, and the name server knows them all.
        let admin = lookup_admin(&cluster)?.context("--name-server is missing")?;
        let mut missing = BTreeSet::new();
        for name in names {
            if admin.route(name).await?.is_none() {
                missing.insert(name.clone());
            }
        }
        Ok(missing)
    }

    async fn require(&self, noun: &str, names: &BTreeSet<String>) -> anyhow::Result<()> {
        let Some(name) = self.missing(noun, names).await?.pop_first() else { return Ok(()) };
        let fix = if self.broker == PollerBroker::RocketMq {
            "correct its name or --name-server, or create it with mqadmin updateTopic"
        } else {
            "correct its name or --broker, or start the consumer that creates it"
        };
        Err(usage(format!("the {noun} {name:?} does not exist, so nothing was written: {fix}")))
    }

    /// Writes a destination for each exchange, and the routes.
    pub async fn write(
        &self,
        draft: &mut Draft,
        routes: &[PollerRoute],
        rows: &PollerRows<'_>,
    ) -> anyhow::Result<()> {
        // The empty name stands for RabbitMQ's default exchange, and for a broker that has no exchanges.
        let exchanges: BTreeSet<String> = routes.iter().map(|route| route.exchange.clone()).collect();
        ensure!(
            exchanges.len() <= EXCHANGES_MAX,
            Usage(format!("{} exchanges are too many: init writes at most {EXCHANGES_MAX}", exchanges.len()))
        );
        self.require("exchange", &exchanges.iter().filter(|name| !name.is_empty()).cloned().collect())
            .await?;
        let targets = self.find_targets(draft, routes, rows).await?;

        let destination = |exchange: &String| match exchanges.iter().position(|other| other == exchange) {
            Some(place @ 1..) => format!("exchange-{}", place + 1),
            _ => "main".into(),
        };
        for exchange in &exchanges {
            draft.add(&format!(
                "\n# Where your poller publishes.\n[destination.{}]\n{}",
                destination(exchange),
                self.connection_lines
            ));
            if exchange.is_empty() {
                self.write_targets(draft, &targets).await?;
            } else {
                draft.set("exchange", self.entry(exchange));
            }
        }

        for route in routes {
            draft.add("\n[[route]]");
            draft.set("event_type", route.event_type.as_str());
            draft.set("destination", destination(&route.exchange));
            draft.set("key", route.key());
        }

        if exchanges.iter().any(|name| !name.is_empty()) {
            draft.notes.push(
                "an event waits in the table if no queue is bound to its routing key. If a type needs no subscriber, \
                 give it a [[route]] with subscribers = \"optional\"."
                    .into(),
            );
        }
        let findings = check_publish_paths(&draft.config()?).await?;
        draft.errors.extend(findings.into_iter().filter(|finding| finding.severity == Severity::Error));
        Ok(())
    }

    /// Returns the existing topics or queues that events reach without a named exchange.
    ///
    /// A target that a route names must exist. A missing target that is derived from a row only gets a note,
    /// because the row may be old. If all of those are missing, the mapping or the broker is probably wrong. That
    /// is an error, unless the table is not in use yet and a column names the targets.
    async fn find_targets(
        &self,
        draft: &mut Draft,
        routes: &[PollerRoute],
        rows: &PollerRows<'_>,
    ) -> anyhow::Result<BTreeSet<String>> {
        let noun = self.broker.noun();
        let direct = routes.iter().filter(|route| route.exchange.is_empty());
        let named: BTreeSet<String> =
            direct.map(PollerRoute::key).filter(|key| !key.contains('{')).map(Into::into).collect();
        self.require(noun, &named).await?;

        // Route the latest events, to find their targets, the types without a route, and the routes without an
        // event.
        let mut derived = BTreeSet::new();
        let mut unrouted = BTreeSet::new();
        let mut unused: BTreeSet<&str> = routes.iter().map(|route| route.event_type.as_str()).collect();
        unused.remove("*");
        for event in &rows.events {
            if let Some((route, key)) = resolve(routes, event)? {
                unused.remove(route.event_type.as_str());
                derived.extend(Some(key).filter(|_| route.exchange.is_empty()));
            } else {
                unrouted.insert(&event.event_type);
            }
        }

        if !unused.is_empty() && !rows.events.is_empty() {
            draft.notes.push(format!("no row has one of the routed types {unused:?}. Check their spelling."));
        }
        let table = rows.table.as_str();
        if !unrouted.is_empty() {
            let text = format!("the event types {unrouted:?} have no route, so their events would wait");
            let fix = "run init again with --force, and --route TYPE=NAME for each";
            draft.errors.push(Finding::error("route-missing", table, text, fix));
        }

        let missing = self.missing(noun, &derived).await?;
        if !missing.is_empty() {
            let text = format!("rows of {table} lead to the {noun}s {missing:?}, which do not exist");
            let fix = match &rows.key_column {
                Some(column) => format!(
                    "if {column} does not hold {noun} names, pass --column route_key= and --{noun} NAME"
                ),
                None => format!("correct --{noun}, or add --route TYPE=NAME"),
            };
            let some_exist = missing != derived;
            ensure!(
                some_exist || !rows.is_in_use && rows.key_column.is_some(),
                Usage(format!("{text}, so nothing was written: check the broker's address; {fix}"))
            );
            draft.notes.push(format!("{text}, so such events will wait: create them; or {fix}."));
        }
        Ok(&named | &(&derived - &missing))
    }

    /// Declares the topics or queues with the settings that they have, so that no check finds a difference.
    async fn write_targets(&self, draft: &mut Draft, names: &BTreeSet<String>) -> anyhow::Result<()> {
        let mut entries: Vec<Table> = names.iter().map(|name| self.entry(name)).collect();
        match self.probe.config()?.destinations.values().next() {
            #[cfg(feature = "kafka")]
            Some(DestinationConfig::Kafka(cluster)) => {
                let compacted = self.with_finding("topic", names, "topic-compacted").await?;
                destination_keys::write_kafka_size_limit(draft, cluster, names.iter().cloned().collect())
                    .await?;
                let admin = cluster.admin()?;
                for (name, entry) in names.iter().zip(&mut entries) {
                    let topic = admin.topic_or_default(name).await?;
                    entry.insert("partitions".into(), topic.partitions.into());
                    entry.insert("replicas".into(), u32::from(topic.replicas).into());
                    if compacted.contains(name) {
                        entry.extend(["compacted", "tombstones"].map(|key| (key.into(), true.into())));
                    }
                }
            }
            Some(DestinationConfig::RocketMq(cluster)) => {
                for (name, entry) in names.iter().zip(&mut entries) {
                    describe_rocketmq_topic(cluster, name, entry).await?;
                }
            }
            _ => {}
        }

        let is_fifo = entries.iter().any(|entry| entry.get("type") == Some(&"fifo".into()));
        draft.set(self.broker.noun(), entries);
        if is_fifo {
            draft.set("message_type", "fifo");
        }
        Ok(())
    }
}

async fn describe_rocketmq_topic(
    cluster: &RocketMqConfig,
    name: &str,
    entry: &mut Table,
) -> anyhow::Result<()> {
    let admin = lookup_admin(cluster)?.context("--name-server is missing")?;
    for master in admin.masters().await? {
        if let Some(topic) = admin.topic(&master.address, name).await? {
            entry.insert("queues".into(), topic.write_queues.into());
            // The topology's check explains how to give a type to a topic that has none.
            let kind = Some(topic.kind().to_string().to_lowercase()).filter(|kind| kind != "unspecified");
            entry.extend(kind.map(|kind| ("type".into(), kind.into())));
        }
    }
    Ok(())
}
