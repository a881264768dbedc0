//! The parts of a destination that only RocketMQ has: name servers, an optional proxy, and tags.

use anyhow::bail;
use consign_config::internal::{check_publish_paths, is_unreachable};
use consign_config::{Config, DestinationConfig};

use super::Arguments;
use super::draft::Draft;
use super::mode::Mode;

/// Stands for the broker's URL if `--name-server` is given alone. Such a destination uses the classic protocol.
pub const WITHOUT_PROXY: &str = "rocketmq:";

/// Writes the keys with which a destination connects, other than `url`.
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
    Ok(())
}

/// Declares a new topic. `name` is quoted.
pub fn write_topic(draft: &mut Draft, url: &str, name: &str) {
    if url == WITHOUT_PROXY {
        // The relay chooses each key's queue, so an ordinary topic keeps the order.
        draft.add(&format!("topic = [{{ name = {name} }}]"));
        draft.comment("This destination only publishes. A [[consumer]] needs the url of a proxy: see docs/guides/rocketmq.md.");
        if matches!(draft.mode, Mode::Exclusive | Mode::Ordered) {
            draft.notes.push("to keep the order, listeners must consume in orderly mode.".into());
        }
        return;
    }
    if draft.is_ordered() {
        draft.set("message_type", "fifo");
    }
    let kind = if draft.is_ordered() { ", type = \"fifo\"" } else { "" };
    draft.add(&format!("topic = [{{ name = {name}{kind} }}]\ngroup = [{{ name = {name}, topic = {name} }}]"));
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
