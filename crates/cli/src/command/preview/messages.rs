//! Builds the messages that the relay would publish for an outbox's latest events, and formats them.
//! `consign preview` and `consign init` call [`read`], and pass its rows to [`MessagePreview::add`]. Nothing is published.

use std::collections::{BTreeSet, HashSet};
use std::fmt::Write;

use anyhow::Context;
use consign_broker::envelope::{NULL_PAYLOAD, WireMessage};
use consign_config::{At, Config, Database, OutboxConfig, parts};
use consign_core::route::Route;
use consign_operations::output::{Payload, printable};
use consign_store::outbox::source::latest::{LatestEvents, LatestRow, latest_events};
use serde_json::{Value, json};

use super::delay::Timing;

/// The output has one message of each type. It also shows an example of each route key and of each problem, up to
/// this many of each.
const FURTHER_MESSAGES_MAX: usize = 20;

/// The attribute with the remaining headers, which every message to SQS and SNS has.
pub const OTHER_ATTRIBUTES: &str = "consign-headers";

#[derive(Default)]
pub struct MessagePreview {
    /// The newest first, in each outbox.
    pub messages: Vec<Previewed>,
    pub warnings: Vec<String>,
}

/// One row, and the message that it would become.
pub struct Previewed {
    pub outbox: String,
    pub id: String,
    /// `None` if the row cannot be read.
    pub event_type: Option<String>,
    pub route: Option<Route>,
    /// The route key, if the row names its own.
    own_key: Option<String>,
    /// The message, or why the relay could not publish the event.
    pub message: Result<WireMessage, String>,
    pub timing: Timing,
}

/// Reads the latest events of an outbox, or the one with `id`.
pub async fn read(config: &Config, outbox: &OutboxConfig, id: Option<&str>) -> anyhow::Result<LatestEvents> {
    let source = outbox.source.as_ref();
    let database = outbox.database.as_ref().unwrap_or(&config.store.database);
    if source.is_none() && matches!(database, Database::Sqlite { path } if !path.exists()) {
        return Ok(LatestEvents::default());
    }
    let prefix = outbox.ids.prefix.as_deref().unwrap_or_default();
    let id = id.map(|id| format!("{prefix}{}", id.strip_prefix(prefix).unwrap_or(id)));
    let table = parts::outbox_to_look(config, outbox).await?;
    let table = table.with_payload_max(outbox.payload_bytes_max.unwrap_or(u64::MAX));
    let latest = latest_events(&table, source, id.as_deref()).await;
    table.database().close().await;
    latest.with_context(|| format!("cannot read the outbox {:?}", outbox.name))
}

impl MessagePreview {
    /// Builds the messages of one outbox's rows, and warns about settings whose effect may surprise consumers.
    pub fn add(&mut self, config: &Config, outbox: &OutboxConfig, latest: LatestEvents) {
        let name = &outbox.name;
        if latest.payload_varies {
            self.warnings.push(format!(
                "the payload of {name} depends on the time, chance or other rows, so a duplicate or a replay can \
                 differ from the first message. Consumers that compare payloads would see a conflict; prefer the \
                 row's own columns"
            ));
        }
        if let Some(rows) = latest.searched_only {
            self.warnings
                .push(format!("only {rows} rows of {name} were searched, so a rare type may be missing"));
        }

        let messages: Vec<_> = latest.rows.into_iter().map(|row| Previewed::new(config, name, row)).collect();
        let hides_null =
            |it: &WireMessage| it.body.is_some() && it.headers.iter().any(|(name, _)| name == NULL_PAYLOAD);
        if messages.iter().flat_map(|it| &it.message).any(hides_null) {
            self.warnings.push(format!(
                "rows of {name} with a NULL payload get an empty body. For Kafka's null value, set tombstones = true \
                 for the topic"
            ));
        }

        let has_attributes = |it: &WireMessage| it.headers.iter().any(|(name, _)| name == OTHER_ATTRIBUTES);
        let has_any_headers = outbox.source.as_ref().is_some_and(|source| source.headers.is_some());
        if has_any_headers && messages.iter().flat_map(|it| &it.message).any(has_attributes) {
            self.warnings.push(format!(
                "only five headers of {name} become attributes on SQS and SNS, so a row with many headers can displace \
                 one that a consumer needs, even one of header_columns. Remove columns.headers, and list the needed \
                 ones in header_columns"
            ));
        }

        self.messages.extend(messages);
    }

    /// Returns the latest message of each type, of each route key that rows name, and with each problem.
    pub fn latest(&self) -> Vec<&Previewed> {
        let mut types = HashSet::new();
        let mut keys = HashSet::new();
        let mut problems = HashSet::new();
        let is_new = |it: &&'_ Previewed| {
            let is_new_type = types.insert((it.outbox.clone(), it.event_type.clone()));
            let is_new_key = keys.len() < FURTHER_MESSAGES_MAX && keys.insert(it.own_key.clone());
            let problem = it.message.as_ref().err().cloned();
            let is_new_problem = problems.len() < FURTHER_MESSAGES_MAX && problems.insert(problem);
            is_new_type || is_new_key || is_new_problem
        };
        let mut latest: Vec<&Previewed> = self.messages.iter().filter(is_new).collect();
        latest.sort_by_key(|it| (&it.outbox, &it.event_type));
        latest
    }

    pub fn has_problems(&self) -> bool {
        self.messages.iter().any(|it| it.message.is_err())
    }

    /// Returns each event type with its destination in words.
    pub fn destinations(&self) -> BTreeSet<(&str, String)> {
        let pairs = self.latest().into_iter().filter_map(|it| {
            let place =
                it.message.as_ref().map_or("none: its events wait in the table".into(), describe_address);
            Some((it.event_type.as_deref()?, place))
        });
        pairs.collect()
    }

    pub fn text(&self) -> String {
        let mut messages: Vec<String> = self.latest().into_iter().map(Previewed::text).collect();
        if messages.is_empty() {
            messages.push("The table has no events to show. Run `consign preview` when it has one.\n".into());
        }
        messages.join("\n") + &warning_lines(&self.warnings)
    }

    pub fn document(&self) -> Value {
        let messages: Vec<Value> = self.latest().into_iter().map(Previewed::document).collect();
        json!({ "messages": messages, "warnings": self.warnings })
    }
}

pub fn warning_lines(warnings: &[String]) -> String {
    warnings.iter().map(|warning| printable(&format!("Warning: {warning}.")) + "\n").collect()
}

fn describe_address(message: &WireMessage) -> String {
    let parts = message.address.iter().map(|(kind, name)| format!("{} {name:?}", kind.replace('_', " ")));
    parts.collect::<Vec<_>>().join(", ")
}

impl Previewed {
    pub fn new(config: &Config, outbox: &str, LatestRow { id, event, delay }: LatestRow) -> Self {
        let mut found_route = None;
        let message = event.as_ref().map_err(String::clone).and_then(|event| {
            let route = found_route
                .insert(config.routes.resolve_from(outbox, event).map_err(|error| error.to_string())?);
            let name = &route.destination;
            config.destinations[name].preview(At { config, name }, event, &route.key)
        });
        let destination = found_route.as_ref().and_then(|route| config.destinations.get(&route.destination));
        let timing = match (destination, &event) {
            (Some(destination), Ok(event)) => Timing::new(destination, event, delay),
            _ => Timing::default(),
        };
        let (event_type, own_key) =
            event.map_or((None, None), |event| (Some(event.event_type), event.route_key));
        Self { outbox: outbox.into(), id, event_type, route: found_route, own_key, message, timing }
    }

    pub fn title(&self) -> String {
        let event_type = self.event_type.as_deref().unwrap_or("An unreadable row");
        printable(&format!("{event_type} (event {} of {})", self.id, self.outbox))
    }

    fn text(&self) -> String {
        let mut text = self.title() + "\n";
        let mut line = |label: &str, value: &str| {
            let _ = writeln!(text, "  {label:13}{}", printable(value));
        };
        let message = match &self.message {
            Ok(message) => message,
            Err(problem) => {
                line("problem", problem);
                return text;
            }
        };

        line("destination", &describe_address(message));
        if let Some(key) = &message.key {
            line("key", key);
        }
        for (name, value) in &message.headers {
            line("header", &format!("{name} = {value}"));
        }
        for (name, value) in &message.properties {
            line("property", &format!("{name} = {value}"));
        }

        let Some(body) = &message.body else {
            line("body", "null (a tombstone)");
            return text;
        };
        let form = if str::from_utf8(body).is_ok() { "" } else { ", in hexadecimal" };
        line("body", &format!("{} bytes{form}", body.len()));
        text + &Payload::new(body, body.len() as u64).lines()
    }

    fn document(&self) -> Value {
        let mut document = json!({
            "outbox": self.outbox, "id": self.id, "type": self.event_type, "problem": self.message.as_ref().err(),
            "destination": self.route.as_ref().map(|route| route.destination.as_str()),
        });
        if let Ok(WireMessage { address, key, headers, properties, body }) = &self.message {
            for (kind, name) in address {
                document[kind] = json!(name);
            }
            document["key"] = json!(key);
            document["headers"] = headers.iter().cloned().collect();
            document["properties"] = properties.iter().cloned().collect();
            document["body"] = body.as_ref().map(|body| Payload::new(body, body.len() as u64).json()).into();
        }
        document
    }
}
