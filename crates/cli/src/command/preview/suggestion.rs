//! Finds the line of `[outbox.source]` that removes a difference. `inference` proposes an expression, and it is
//! suggested only if the messages that the database builds with it no longer have that difference.
//!
//! This is the last step of `consign preview --compare`. A *sample* is an old poller's message together with its
//! row. A *term* ([`SqlTerm`]) is an expression for a column, with its value in each sample's row. The search only
//! reads: it tries an expression by reading the rows with a changed copy of the source table's settings.

use std::collections::{BTreeMap, HashSet};

use consign_broker::rabbitmq::properties::AMQP_PROPERTIES;
use consign_broker::rocketmq::property::ROCKETMQ_PROPERTIES;
use consign_config::{Config, OutboxConfig, parts};
use consign_core::event::{AMQP_PROPERTY_PREFIX, ROCKETMQ_PROPERTY_PREFIX};
use consign_core::finding::counted;
use consign_core::json::Json;
use consign_core::ports::StoreError;
use consign_core::relay::Order;
use consign_store::mapping::Identifier;
use consign_store::outbox::source::latest::{LatestRow, latest_events};
use consign_store::{Outbox, SourceTable, SqlExpression, TypeSource, WhenSent};
use serde_json::json;

use super::bounded;
use super::difference::{PartDifference, Rules};
use super::inference::{Inference, Inferred, SqlTerm};
use super::matching::MessagePair;
use super::messages::Previewed;
use super::recorded::Recorded;
use super::spelling::Spelling;

/// The number of old messages of one outbox on which an expression is checked. Each check takes a few queries.
const SAMPLES_MAX: usize = 20;
/// The number of differing parts for which a setting is searched.
const SETTINGS_MAX: usize = 16;
/// This many terms stay within the size of an expression.
const TERMS_PER_QUERY: usize = 40;

/// A part of the message that `[outbox.source]` can set.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SettablePart {
    Body,
    Key,
    Header(String),
    Property(String),
}

impl SettablePart {
    fn of(difference: &PartDifference) -> Option<Self> {
        let is_valid =
            |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        match difference.part.split_once(' ').unwrap_or((&difference.part, "")) {
            ("body", _) => Some(Self::Body),
            ("key", _) => Some(Self::Key),
            ("header", name) if is_valid(name) => Some(Self::Header(name.into())),
            ("property", name) if AMQP_PROPERTIES.contains(&name) || ROCKETMQ_PROPERTIES.contains(&name) => {
                Some(Self::Property(name.into()))
            }
            _ => None,
        }
    }

    fn config_key(&self) -> String {
        match self {
            Self::Body => "columns.payload".into(),
            Self::Key => "columns.aggregate_id".into(),
            Self::Header(name) if name.contains('.') => format!("header_columns.{name:?}"),
            Self::Header(name) => format!("header_columns.{name}"),
            Self::Property(name) => format!("property_columns.{name}"),
        }
    }

    fn value(&self, old: &Recorded) -> Option<Json> {
        let find =
            |pairs: &[(String, Json)], name: &str| Some(pairs.iter().rfind(|it| it.0 == name)?.1.clone());
        match self {
            Self::Body => bounded::parse(old.body.as_deref()?),
            Self::Key => old.key.clone(),
            Self::Header(name) => find(&old.headers, name),
            Self::Property(name) => find(&old.properties, name),
        }
    }

    /// Returns a copy of the table's settings in which `sql` gives this part, or `None` if that is not allowed.
    fn apply(&self, table: &SourceTable, sql: &str) -> Option<SourceTable> {
        let mut table = table.clone();
        let sql = SqlExpression::new(sql).ok()?;
        let header = match self {
            Self::Body => return table.set_expression("payload", sql).then_some(table),
            Self::Key => return table.set_expression("aggregate_id", sql).then_some(table),
            Self::Header(name) => name.clone(),
            Self::Property(name) if ROCKETMQ_PROPERTIES.contains(&name.as_str()) => {
                format!("{ROCKETMQ_PROPERTY_PREFIX}{name}")
            }
            Self::Property(name) => format!("{AMQP_PROPERTY_PREFIX}{name}"),
        };
        table.header_columns.retain(|(name, _)| *name != header);
        table.header_expressions.retain(|(name, _)| *name != header);
        table.header_expressions.push((header, sql));
        Some(table)
    }
}

struct Suggestion {
    /// The line for `[outbox.source]`.
    setting: String,
    fix: String,
    /// The [`PartDifference::part`] of each field of the body that still differs with this setting.
    remaining: Vec<String>,
}

/// Gives the differences of one outbox their settings, where one is found.
pub async fn add_settings(
    config: &Config,
    outbox: &OutboxConfig,
    comparisons: &mut [MessagePair<'_>],
    rules: Rules<'_>,
) -> anyhow::Result<()> {
    let Some(source) = &outbox.source else { return Ok(()) };
    let mut samples: Vec<_> = comparisons.iter().filter(|it| it.new.outbox == outbox.name).collect();
    // The first message of each type, with and without a difference, goes before all others.
    let mut kinds = HashSet::new();
    samples.sort_by_cached_key(|it| !kinds.insert((it.new.event_type.clone(), it.differences.is_empty())));
    samples.truncate(SAMPLES_MAX);
    if rules.is_shape_only || samples.iter().all(|it| it.differences.is_empty()) {
        return Ok(());
    }

    let table = parts::outbox_to_look(config, outbox).await?.with_payload_max(u64::MAX);
    let spelling = Spelling::of(outbox.database.as_ref().unwrap_or(&config.store.database));
    let suggestions = SettingSearch { config, table: &table, source, spelling, samples, rules }.run().await;
    table.database().close().await;
    let suggestions = suggestions?;

    let own = comparisons.iter_mut().filter(|it| it.new.outbox == outbox.name);
    for difference in own.flat_map(|it| &mut it.differences) {
        let found = SettablePart::of(difference).and_then(|part| suggestions.get(&part));
        if let Some(found) = found.filter(|it| !it.remaining.contains(&difference.part)) {
            difference.setting = Some(found.setting.clone());
            difference.fix.clone_from(&found.fix);
        }
    }
    Ok(())
}

struct SettingSearch<'a> {
    config: &'a Config,
    table: &'a Outbox,
    source: &'a SourceTable,
    spelling: Spelling,
    samples: Vec<&'a MessagePair<'a>>,
    rules: Rules<'a>,
}

impl SettingSearch<'_> {
    async fn run(self) -> Result<BTreeMap<SettablePart, Suggestion>, StoreError> {
        let terms = self.read_terms().await?;
        let inference = Inference::new(self.spelling, terms.clone());
        let mut parts: Vec<SettablePart> =
            self.samples.iter().flat_map(|it| &it.differences).filter_map(SettablePart::of).collect();
        parts.sort();
        parts.dedup();

        let mut suggestions = BTreeMap::new();
        for part in parts.into_iter().take(SETTINGS_MAX) {
            let values: Vec<Json> =
                self.samples.iter().map(|it| part.value(it.old).unwrap_or(Json::Null)).collect();
            let inferred = match &part {
                SettablePart::Body => inference.infer_body(&values),
                // Removing the key would give up the order.
                SettablePart::Key if values.contains(&Json::Null) => None,
                SettablePart::Key => inference.infer_text("key", &values),
                SettablePart::Header(name) | SettablePart::Property(name) => {
                    inference.infer_text(name, &values)
                }
            };
            let Some(inferred) = inferred else { continue };

            // If the expression is only a column, the setting names that column. In ordered mode, the key must be
            // one.
            let column =
                terms.iter().map(|term| &term.name).find(|name| self.spelling.name(name) == inferred.sql);
            let needs_column =
                part == SettablePart::Key && self.config.relay.settings.order != Order::Pipelined;
            if (column.is_some() || !needs_column) && self.removes_difference(&part, &inferred).await? {
                let suggestion = self.describe(&part, &inferred, column);
                suggestions.insert(part, suggestion);
            }
        }
        Ok(suggestions)
    }

    /// Evaluates the columns in the rows of the old messages, except those that change when a row is sent.
    async fn read_terms(&self) -> Result<Vec<SqlTerm>, StoreError> {
        let source = self.source;
        let sent = if let WhenSent::Set(values) = &source.sent { &values[..] } else { &[] };
        let markers = sent.iter().chain(&source.failed).map(|(name, _)| name);
        let written: Vec<_> = markers.chain(&source.attempts).chain(&source.last_error).collect();

        let mut terms = Vec::new();
        for (column, _) in self.table.database().table_columns(source.table.clone()).await? {
            let is_named = |name: &Identifier| name.as_str().eq_ignore_ascii_case(&column.name);
            if Identifier::column(&column.name).is_ok() && !written.iter().copied().any(is_named) {
                let is_payload = is_named(&source.payload) || source.payload_columns.iter().any(is_named);
                let term = |sql| SqlTerm {
                    name: column.name.clone(),
                    sql,
                    values: Vec::new(),
                    is_payload,
                    exact_text: None,
                };
                terms.extend(self.spelling.forms(&column, is_payload).into_iter().map(term));
            }
        }

        // To evaluate the terms, read each row with a JSON array of them as its payload. That array has no field
        // with the event type, so a table that takes its type from the payload gets a constant one.
        let mut untyped = source.clone();
        if matches!(source.type_source, TypeSource::PayloadField(_)) {
            untyped.type_source = TypeSource::Constant("any".into());
        }
        for chunk in terms.chunks_mut(TERMS_PER_QUERY) {
            let items: Vec<String> = chunk.iter().map(|term| term.sql.clone()).collect();
            let Some(probe) = SettablePart::Body.apply(&untyped, &self.spelling.array(&items)) else {
                continue;
            };
            for sample in &self.samples {
                let array = self.read_row(&probe, sample).await?.and_then(|row| row.event.ok()?.payload);
                let Some(Json::Array(values)) = array.and_then(|array| bounded::parse(&array)) else { break };
                for (term, value) in chunk.iter_mut().zip(values) {
                    term.values.push(value);
                }
            }
        }

        terms.retain(|term| term.values.len() == self.samples.len());
        Ok(terms)
    }

    /// Returns `None` if the row is gone, or if the database rejects an expression.
    async fn read_row(
        &self,
        source: &SourceTable,
        sample: &MessagePair<'_>,
    ) -> Result<Option<LatestRow>, StoreError> {
        match latest_events(self.table, Some(source), Some(&sample.new.id)).await {
            Err(StoreError::Schema(_) | StoreError::Data(_)) => Ok(None),
            latest => Ok(latest?.rows.pop()),
        }
    }

    /// Builds each message with the expression. The part must then match, and no other may begin to differ.
    async fn removes_difference(&self, part: &SettablePart, inferred: &Inferred) -> Result<bool, StoreError> {
        let Some(changed) = part.apply(self.source, &inferred.sql) else { return Ok(false) };
        let ignored = [self.rules.ignored, &inferred.missing[..]].concat();
        for sample in &self.samples {
            let Some(row) = self.read_row(&changed, sample).await? else { return Ok(false) };
            let new = Previewed::new(self.config, &sample.new.outbox, row);
            let Ok(message) = &new.message else { return Ok(false) };
            let before: HashSet<&String> = sample.differences.iter().map(|it| &it.part).collect();
            let is_unrelated = |after: &PartDifference| {
                SettablePart::of(after).as_ref() != Some(part)
                    // Partitions are compared only once the keys are equal.
                    && (after.part == "partition" || before.contains(&after.part))
            };
            let differences = Rules { ignored: &ignored, timing: new.timing, ..self.rules }
                .differences(sample.old, message);
            if new.event_type != sample.new.event_type || !differences.iter().all(is_unrelated) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn describe(&self, part: &SettablePart, inferred: &Inferred, column: Option<&String>) -> Suggestion {
        // A JSON string is also a TOML string.
        let value =
            column.map_or_else(|| format!("{{ sql = {} }}", json!(inferred.sql)), |name| format!("{name:?}"));
        let checked = counted(self.samples.len(), "message");
        let mut fix = vec![format!("put this setting into [outbox.source] (checked on {checked})")];
        if !inferred.constants.is_empty() {
            fix.push(format!("make sure that all events have {}", inferred.constants.join(", ")));
        }
        if !inferred.missing.is_empty() {
            fix.push(format!("it lacks {}, for which no column was found", inferred.missing.join(", ")));
        }
        if inferred.rewrites_numbers {
            fix.push("MySQL's JSON functions round long decimals and send 100.10 as 100.1, so use CONCAT if that matters".into());
        }
        Suggestion {
            setting: format!("{} = {value}", part.config_key()),
            fix: fix.join("; "),
            remaining: inferred.missing.iter().map(|pointer| format!("body {pointer}")).collect(),
        }
    }
}
