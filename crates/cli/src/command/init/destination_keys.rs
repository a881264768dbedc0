//! Writes the keys that new and existing destinations have in common, and checks that the broker answers.
//!
//! `consign init` uses them from `broker`, for a new destination, and from `poller`, for one that is in use. The
//! keys are appended to the draft config, so the destination must be its last section.

use anyhow::bail;
use consign_config::{DestinationConfig, topology};

use super::arguments::Arguments;
use super::draft::Draft;
use super::rocketmq::{self, WITHOUT_PROXY};

/// Writes the keys with which a destination connects.
pub fn write_connection(
    draft: &mut Draft,
    arguments: &Arguments,
    kind: &str,
    url: &str,
) -> anyhow::Result<()> {
    draft.set("type", kind);
    if url != WITHOUT_PROXY {
        let url = draft.url(url, "BROKER")?;
        draft.set("url", url);
    }
    for (key, value) in
        [("sasl_mechanism", &arguments.sasl_mechanism), ("tls_ca_file", &arguments.tls_ca_file)]
    {
        if let Some(value) = value {
            draft.set(key, value.as_str());
        }
    }
    if kind == "rocketmq" {
        rocketmq::write_name_servers(draft, arguments, url)?;
    }
    Ok(())
}

/// Writes the settings under which Kafka records equal those of the user's Debezium connector.
pub fn write_debezium_format(draft: &mut Draft, arguments: &Arguments) -> anyhow::Result<()> {
    draft.add("\n# Debezium's record format. docs/guides/debezium.md maps your connector's settings to it.\n[destination.main.debezium]");
    for (part, given) in [("key", &arguments.key_converter), ("value", &arguments.value_converter)] {
        let question = format!("What is the connector's {part}.converter: string, json or json-with-schema?");
        let answer =
            draft.ask(given.as_deref(), &question, &format!("--{part}-converter NAME"), Some("json"))?;
        draft.set(&format!("{part}_converter"), answer);
    }
    // Some column types need further settings to be encoded as Debezium does.
    let columns = draft.debezium.take().unwrap_or_default();
    let config = draft.config()?;
    let tables = config.outboxes.iter().filter_map(|outbox| outbox.source.as_ref());
    for table in tables {
        let needed = config.destinations.values().flat_map(|it| it.needed_settings(table, &columns));
        needed.filter_map(|it| it.setting).for_each(|setting| draft.add(&setting));
    }
    draft.notes.push(
        "compare [destination.main.debezium] with your connector: another converter changes partitions and values.".into(),
    );
    Ok(())
}

/// Writes `message_bytes_max` if all existing `topics` have the same size limit, and that is below consign's
/// default. `doctor` reports other cases.
#[cfg(feature = "kafka")]
pub async fn write_kafka_size_limit(
    draft: &mut Draft,
    cluster: &consign_config::KafkaConfig,
    topics: Vec<String>,
) -> anyhow::Result<()> {
    let limits = consign_broker::kafka::topology::topic_size_limits(&cluster.admin()?, topics).await;
    let common = limits.values().max().filter(|limit| Some(*limit) == limits.values().min());
    if let Some(limit) =
        common.filter(|limit| Some(**limit) < consign_config::BrokerConfig::message_bytes_max(cluster))
    {
        draft.add(&format!(
            "message_bytes_max = {limit}    # the topic's limit; a larger batch would fail and lose its order"
        ));
    }
    Ok(())
}

/// Fails unless the draft's destination answers in the protocol that publishes.
pub async fn require_connection(draft: &Draft) -> anyhow::Result<()> {
    rocketmq::require_proxy(draft.config()?).await?;
    let config = draft.config()?;
    for (name, destination) in &config.destinations {
        if let Some(reason) = topology::unreachable(&config, name).await {
            let is_rocketmq = matches!(destination, DestinationConfig::RocketMq(_));
            let flag = if is_rocketmq { "--name-server and the credentials" } else { "--broker" };
            bail!("cannot use the broker, so nothing was written: {reason}\nCheck {flag}.");
        }
    }
    Ok(())
}
