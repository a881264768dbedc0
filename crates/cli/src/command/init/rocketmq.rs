//! The parts of a destination that only RocketMQ has: name servers, an optional proxy, tags, and consumer groups.
//!
//! `consign init` appends them to its draft config. With `--broker`, the relay publishes over gRPC through a
//! *proxy*. With only `--name-server`, it uses the classic protocol and connects to the brokers directly. Both need
//! a *name server*, which knows the brokers of each topic.

use anyhow::bail;
use consign_config::topology::publish_path::{check_publish_paths, is_unreachable};
use consign_config::{Config, DestinationConfig};
use consign_store::TypeSource;

use super::arguments::Arguments;
use super::draft::Draft;

/// Stands for the broker's URL if `--name-server` is given alone. Such a destination uses the classic protocol.
pub const WITHOUT_PROXY: &str = "rocketmq:";

/// Writes the keys with which a destination connects, other than `url`, and offers `message_ids`.
pub fn write_name_servers(draft: &mut Draft, arguments: &Arguments, url: &str) -> anyhow::Result<()> {
    let question = "What is the address of a name server? consign needs one to check and create topics.";
    let list = draft.ask(arguments.name_server.as_deref(), question, "--name-server HOST:PORT", None)?;
    draft.set("name_servers", list.split_terminator([';', ',']).map(str::trim).collect::<Vec<_>>());
    if draft.resolved(url).starts_with("rocketmqs") || url == WITHOUT_PROXY && arguments.tls_ca_file.is_some()
    {
        draft.set("remoting_tls", "verified");
    }
    if let Some(key) = &arguments.access_key {
        draft.set("access_key", key.as_str());
        draft.set("secret_key", "${ROCKETMQ_SECRET_KEY}");
    }
    draft.add(
        "# The next line lets RocketMQ's tools open and resend messages by id. It changes getMsgId(), so listeners must\n\
         # first deduplicate by the property consign-event-id (docs/guides/rocketmq.md#message-ids).\n\
         # message_ids = \"rocketmq\"",
    );
    Ok(())
}

/// Declares a new topic. `name` is quoted.
pub fn write_topic(draft: &mut Draft, url: &str, name: &str) {
    if url == WITHOUT_PROXY {
        // The relay chooses each key's queue, so an ordinary topic keeps the order.
        draft.add(&format!("topic = [{{ name = {name} }}]"));
        if draft.keeps_order {
            draft.notes.push("to keep the order, listeners must consume in orderly mode.".into());
        }
        return;
    }
    if draft.keeps_order {
        draft.set("message_type", "fifo");
    }
    let kind = if draft.keeps_order { ", type = \"fifo\"" } else { "" };
    draft.add(&format!("topic = [{{ name = {name}{kind} }}]\ngroup = [{{ name = {name}, topic = {name} }}]"));
}

/// Adds an external consumer of the first topic as a comment, if the destination is RocketMQ.
pub fn write_consumer_example(draft: &mut Draft, config: &Config) {
    let Some(DestinationConfig::RocketMq(cluster)) = config.destinations.values().next() else { return };
    let Some(topic) = cluster.topics.first() else { return };
    draft.add(
        "\n# Declare each of your listeners with its consumer group, as below. `consign status` then shows its lag and its\n\
         # dead letters, and reports the events that it has not applied. consign takes no message from the group.\n\
         # `events` lists the types that it always applies, as `consign preview` names them.\n\
         # docs/guides/rocketmq.md#verify-your-consumers explains how consign finds the listener's records.",
    );
    let group = cluster.groups.first().map_or("your-consumer-group", |group| group.name.as_str());
    let source = config.outboxes.first().and_then(|outbox| outbox.source.as_ref());
    let event_type = match source.map(|table| &table.type_source) {
        Some(TypeSource::Constant(name)) => name.as_str(),
        _ => "YourEventType",
    };
    let mut example = format!(
        "[[consumer]]\nname = \"listener\"\nsource = \"main\"\ngroup = {group:?}\nexternal = true\n\
         events = [{event_type:?}]"
    );
    if cluster.groups.is_empty() {
        example =
            format!("[[destination.main.group]]\nname = {group:?}\ntopic = {:?}\n{example}", topic.name);
    }
    for line in example.lines() {
        draft.comment(line);
    }
}

/// Fails if the config's destination has the URL of a proxy, and no proxy answers there.
pub async fn require_proxy(mut config: Config) -> anyhow::Result<()> {
    match config.destinations.values_mut().next() {
        // Without name servers, the check reaches only the proxy.
        Some(DestinationConfig::RocketMq(cluster)) if !cluster.proxies.is_empty() => {
            cluster.name_servers.clear();
        }
        _ => return Ok(()),
    }
    if let Some(finding) = check_publish_paths(&config).await?.into_iter().find(is_unreachable) {
        bail!(
            "cannot connect to the proxy, so nothing was written: {}\nTo publish without a proxy, pass --name-server \
             without --broker. Otherwise correct --broker, or start a proxy with mqbroker --enable-proxy.",
            finding.text
        );
    }
    Ok(())
}

/// Warns if no column supplies the tag of a source table's messages.
pub fn tag_note(draft: &Draft, config: &Config) -> Option<String> {
    let is_rocketmq = config.destinations.values().any(|it| matches!(it, DestinationConfig::RocketMq(_)));
    (is_rocketmq && draft.survey.is_some() && !draft.has("property_columns.tag")).then(|| {
        "a message's tag is its event type, and a consumer that subscribes to other tags skips it. If columns hold \
         the tag or the keys, run init again with --force, and --column tag=NAME or --column keys=NAME."
            .into()
    })
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;
    use crate::command::init::destination_keys::write_connection;

    #[test]
    fn the_commented_settings_are_valid_once_uncommented() {
        let command = Arguments::augment_args(clap::Command::new("init"));
        let matches = command.get_matches_from(["init", "--name-server", "127.0.0.1:9876"]);
        let arguments = Arguments::from_arg_matches(&matches).unwrap();
        for url in [WITHOUT_PROXY, "rocketmq://127.0.0.1:8081"] {
            let mut draft = Draft::new("consign.toml", true);
            draft.add("[store]\nurl = 'sqlite:shop.db'\n[destination.main]");
            write_connection(&mut draft, &arguments, "rocketmq", url).unwrap();
            write_topic(&mut draft, url, "'orders'");
            draft.add("[[route]]\nevent_type = '*'\ndestination = 'main'\nkey = 'orders'");
            let config = draft.config().unwrap();
            write_consumer_example(&mut draft, &config);
            assert!(!draft.has("message_ids") && draft.config().unwrap().consumers.is_empty());

            let lines = draft.text.split_inclusive('\n').map(|line| {
                line.strip_prefix("# ").filter(|it| it.starts_with('[') || it.contains(" = ")).unwrap_or(line)
            });
            draft.text = lines.collect();

            assert!(draft.has("message_ids") && draft.config().unwrap().consumers[0].is_external());
            assert_eq!(draft.config().unwrap().consumers[0].events, ["YourEventType"]);
        }
    }
}
