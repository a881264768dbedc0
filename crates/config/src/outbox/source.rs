//! Validates `[outbox.source]` and `[outbox.append_only]`, which describe the application's own outbox table.
//!
//! The first takes any layout, and the second has Debezium's as its default. Both give a [`SourceTable`], which is
//! kept in `OutboxConfig::source`. The outbox's own `table` is then the retry table, for events that fail.
//!
//! A `standard` name is consign's name for a column's meaning, such as `event_id`. A parameter `key` is the config
//! path for errors.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_broker::rabbitmq::properties::AMQP_PROPERTIES;
use consign_broker::rocketmq::property::ROCKETMQ_PROPERTIES;
use consign_core::event::{AMQP_PROPERTY_PREFIX, ROCKETMQ_PROPERTY_PREFIX};
use consign_core::finding::Finding;
use consign_store::ids::IdSettings;
use consign_store::mapping::Identifier;
use consign_store::retention::OnSent;
use consign_store::{ColumnValue, SourceTable, SqlExpression, TypeSource, WhenSent};
use toml::Value;

use crate::OutboxConfig;
use crate::checker::{Checker, Named};
use crate::raw::{RawAppendOnly, RawSource};

const APPEND_ONLY_COLUMNS: [&str; 7] =
    ["event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "created_at", "headers"];
const HEADER_COLUMNS_MAX: usize = 32;
const HEADER_NAME_BYTES_MAX: usize = 128;

/// Reads whichever of the two sections the outbox at `key` has.
pub fn read_table(
    checker: &mut Checker<'_>,
    key: &str,
    source: Option<RawSource>,
    append_only: Option<RawAppendOnly>,
    ids: &IdSettings,
) -> Option<SourceTable> {
    let mut table = match (source, append_only) {
        (Some(raw), None) => read_source(checker, &format!("{key}.source"), raw)?,
        (None, Some(raw)) => read_append_only(checker, &format!("{key}.append_only"), &raw)?,
        (None, None) => return None,
        (Some(_), Some(_)) => {
            let text = "cannot be combined with append_only: give each table its own [[outbox]]";
            checker.reject(&format!("{key}.source"), text);
            return None;
        }
    };
    table.ids = ids.clone();
    Some(table)
}

fn read_append_only(checker: &mut Checker<'_>, key: &str, raw: &RawAppendOnly) -> Option<SourceTable> {
    checker.identifier(&format!("{key}.table"), &raw.table, Named::Table);
    let mut table = SourceTable::new(Identifier::table(&raw.table).ok()?);
    table.accepted = read_accepted(checker, key, &raw.accepted);
    for (standard, name) in &raw.columns {
        map_column(
            checker,
            &format!("{key}.columns.{standard}"),
            &mut table,
            &APPEND_ONLY_COLUMNS,
            standard,
            name,
        );
    }
    read_header_columns(checker, key, &mut table, &raw.header_columns);
    Some(table)
}

fn read_source(checker: &mut Checker<'_>, key: &str, raw: RawSource) -> Option<SourceTable> {
    let name = checker.required(&format!("{key}.table"), raw.table, "table = \"outbox\"")?;
    checker.identifier(&format!("{key}.table"), &name, Named::Table);
    let pending = read_conditions(checker, &format!("{key}.pending"), &raw.pending);
    let sent = match raw.sent {
        Some(Value::String(word)) if word == "delete" => WhenSent::Delete,
        Some(Value::Table(values)) => {
            WhenSent::Set(read_assignments(checker, &format!("{key}.sent"), &values))
        }
        _ => {
            checker.reject(
                &format!("{key}.sent"),
                "must be \"delete\", or values such as { sent_at = \"NOW\" }",
            );
            return None;
        }
    };

    let mut table = SourceTable::minimal(Identifier::table(&name).ok()?, pending, sent);
    table.accepted = read_accepted(checker, key, &raw.accepted);
    table.min_age = Duration::from_secs(raw.min_age_seconds);
    table.failed = read_assignments(checker, &format!("{key}.failed"), &raw.failed);
    table.ignored = read_conditions(checker, &format!("{key}.ignored"), &raw.ignored);
    read_header_columns(checker, key, &mut table, &raw.header_columns);

    // A broker's message property travels as a header with a reserved prefix, which that broker's adapter converts.
    for (property, value) in &raw.property_columns {
        let key = format!("{key}.property_columns.{property}");
        let known = [&AMQP_PROPERTIES[..], &ROCKETMQ_PROPERTIES[..]].concat();
        checker.known(&key, property, &known, &format!("use one of {}", known.join(", ")));
        let prefix = if ROCKETMQ_PROPERTIES.contains(&property.as_str()) {
            ROCKETMQ_PROPERTY_PREFIX
        } else {
            AMQP_PROPERTY_PREFIX
        };
        add_header(checker, &key, &mut table, format!("{prefix}{property}"), value);
    }

    for (standard, names) in &raw.columns {
        read_column(checker, &format!("{key}.columns.{standard}"), &mut table, standard, names);
    }
    match (raw.columns.contains_key("event_type"), raw.event_type, raw.event_type_field) {
        (_, None, None) => {}
        (false, Some(name), None) => table.type_source = TypeSource::Constant(name),
        (false, None, Some(path)) => table.type_source = TypeSource::PayloadField(path),
        _ => checker.reject(key, "takes only one of columns.event_type, event_type and event_type_field"),
    }

    if let Err(invalid) = table.validate() {
        checker.reject(&format!("{key}.{}", invalid.key), invalid.problem);
    }
    Some(table)
}

/// Reads one entry of `columns`. A list is a composite key for `event_id`, and the fields of a JSON object for
/// `payload`.
fn read_column(checker: &mut Checker<'_>, key: &str, table: &mut SourceTable, standard: &str, names: &Value) {
    let list = names.as_array().and_then(|names| names.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
    match (list.as_deref(), standard) {
        (Some([first, others @ ..]), "event_id") => {
            map_column(checker, key, table, &SourceTable::COLUMNS, standard, &Value::from(*first));
            table.more_id_columns = others.iter().filter_map(|name| column(checker, key, name)).collect();
        }
        (Some(names @ [_, ..]), "payload") => {
            table.payload_columns = names.iter().filter_map(|name| column(checker, key, name)).collect();
        }
        _ if names.is_array() => checker
            .reject(key, "must be the name of a column; event_id and payload may also be lists of names"),
        _ => map_column(checker, key, table, &SourceTable::COLUMNS, standard, names),
    }
}

/// Gives a column or an expression the meaning `standard`, which must be one of `known`.
fn map_column(
    checker: &mut Checker<'_>,
    key: &str,
    table: &mut SourceTable,
    known: &[&str],
    standard: &str,
    value: &Value,
) {
    let Some(origin) = read_origin(checker, key, value) else { return };
    if !known.contains(&standard) {
        checker.known(key, standard, known, &format!("use one of {}", known.join(", ")));
        return;
    }
    let is_set = match origin {
        PartOrigin::Column(name) => table.set_column(standard, name),
        PartOrigin::Expression(sql) => table.set_expression(standard, sql),
    };
    if !is_set {
        checker.reject(
            key,
            "cannot be an SQL expression, because the relay finds or updates rows by it: name a column",
        );
    }
}

/// Where a part of the message comes from.
enum PartOrigin {
    Column(Identifier),
    Expression(SqlExpression),
}

fn read_origin(checker: &mut Checker<'_>, key: &str, value: &Value) -> Option<PartOrigin> {
    if let Value::String(name) = value {
        return column(checker, key, name).map(PartOrigin::Column);
    }
    let Some(sql) =
        value.as_table().filter(|keys| keys.len() == 1).and_then(|keys| keys.get("sql")?.as_str())
    else {
        checker.reject(
            key,
            "must be the name of a column, or an SQL expression such as { sql = \"lower(type)\" }",
        );
        return None;
    };
    checker.valid(key, SqlExpression::new(sql)).map(PartOrigin::Expression)
}

fn column(checker: &mut Checker<'_>, key: &str, name: &str) -> Option<Identifier> {
    checker.identifier(key, name, Named::Column);
    Identifier::column(name).ok()
}

/// Reads the columns whose values `doctor` should not report.
fn read_accepted(checker: &mut Checker<'_>, key: &str, names: &[String]) -> Vec<Identifier> {
    names.iter().filter_map(|name| column(checker, &format!("{key}.accepted"), name)).collect()
}

fn read_value(checker: &mut Checker<'_>, key: &str, value: &Value) -> Option<ColumnValue> {
    match value {
        Value::Boolean(truth) => Some(ColumnValue::Boolean(*truth)),
        Value::Integer(number) => Some(ColumnValue::Integer(*number)),
        Value::String(text) if text == "NULL" => Some(ColumnValue::Null),
        Value::String(text) => match super::time_value::parse(text) {
            Some(time) => time.map_err(|problem| checker.reject(key, problem)).ok(),
            None => Some(ColumnValue::Text(text.clone())),
        },
        Value::Float(_) | Value::Datetime(_) | Value::Array(_) | Value::Table(_) => {
            checker.reject(key, "must be a string, a whole number, true or false");
            None
        }
    }
}

/// Reads the values that the relay writes, such as `{ status = "done" }`.
fn read_assignments<'v>(
    checker: &mut Checker<'_>,
    key: &str,
    values: impl IntoIterator<Item = (&'v String, &'v Value)>,
) -> Vec<(Identifier, ColumnValue)> {
    let read = |(name, value): (&String, &Value)| {
        let key = format!("{key}.{name}");
        column(checker, &key, name).zip(read_value(checker, &key, value))
    };
    values.into_iter().filter_map(read).collect()
}

/// Reads the values that select rows. Each column has one value or a list.
fn read_conditions(
    checker: &mut Checker<'_>,
    key: &str,
    conditions: &BTreeMap<String, Value>,
) -> Vec<(Identifier, Vec<ColumnValue>)> {
    let read = |(name, values): (&String, &Value)| {
        let key = format!("{key}.{name}");
        let values = values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice);
        let values = values.iter().map(|value| read_value(checker, &key, value)).collect();
        column(checker, &key, name).zip(values)
    };
    conditions.iter().filter_map(read).collect()
}

fn read_header_columns(
    checker: &mut Checker<'_>,
    key: &str,
    table: &mut SourceTable,
    headers: &BTreeMap<String, Value>,
) {
    let key = format!("{key}.header_columns");
    if headers.len() > HEADER_COLUMNS_MAX {
        checker.reject(&key, format!("has too many entries: list at most {HEADER_COLUMNS_MAX} columns"));
    }
    for (header, value) in headers {
        let is_plain = header.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_plain || !(1..=HEADER_NAME_BYTES_MAX).contains(&header.len()) {
            let rule = format!("use 1 to {HEADER_NAME_BYTES_MAX} letters, digits, _, - and .");
            checker.reject(&key, format!("{header:?} is not a valid header name: {rule}"));
        }
        add_header(checker, &format!("{key}.{header}"), table, header.clone(), value);
    }
}

fn add_header(checker: &mut Checker<'_>, key: &str, table: &mut SourceTable, header: String, value: &Value) {
    match read_origin(checker, key, value) {
        Some(PartOrigin::Column(name)) => table.header_columns.push((header, name)),
        Some(PartOrigin::Expression(sql)) => table.header_expressions.push((header, sql)),
        None => {}
    }
}

/// Returns whether one of the outboxes takes RocketMQ's tag from its rows, so that it can differ from the event type.
pub fn has_tag_column(outboxes: &[OutboxConfig]) -> bool {
    let is_tag = |header: &str| header.strip_prefix(ROCKETMQ_PROPERTY_PREFIX) == Some("tag");
    outboxes.iter().filter_map(|outbox| outbox.source.as_ref()).any(|table| {
        table.header_columns.iter().any(|(header, _)| is_tag(header))
            || table.header_expressions.iter().any(|(header, _)| is_tag(header))
    })
}

/// Checks each source table against the rest of the config. Ordered mode needs a table with an order, `on_sent` must
/// not contradict `sent`, and no other outbox may use the table.
pub fn check(checker: &mut Checker<'_>, outboxes: &[OutboxConfig], mode: &str) {
    let retry_tables: Vec<_> = outboxes.iter().map(|outbox| Identifier::table(&outbox.table)).collect();
    for (index, outbox) in outboxes.iter().enumerate() {
        let entry = checker.outbox_key(index);
        let Some(source @ SourceTable { table, .. }) = &outbox.source else { continue };
        let section = if checker.has(&format!("{entry}.source")) { "source" } else { "append_only" };
        let key = format!("{entry}.{section}");

        if mode == "ordered" && !source.has_order() {
            let text = if source.expression("aggregate_id").is_some() {
                format!(
                    "\"ordered\" needs a column for {key}.columns.aggregate_id, because a row on which an expression \
                     fails would have no place in the order: name a column, which may be a generated one"
                )
            } else if section == "source" {
                format!(
                    "\"ordered\" needs columns.sequence and columns.aggregate_id in {key}: name these columns"
                )
            } else {
                format!(
                    "an append-only table keeps no order: remove this key. For order, describe the table in \
                     [outbox.source] with columns.sequence. If it has no such column, install the trigger that \
                     `consign migrate --print --copy-trigger` prints, remove {key}, and set this key again"
                )
            };
            checker.reject("relay.mode", text);
        }

        if mode == "exclusive" && source.sequence.is_none() {
            checker.add_finding(Finding::warning(
                "outbox-exclusive-order",
                "relay.mode",
                format!("exclusive mode does not keep the order of events, because {key} has no columns.sequence"),
                "describe the table in [outbox.source], and map a serial number to columns.sequence. If consumers \
                 need no order, set relay.mode = \"competing\": such a table has a leader in every mode",
            ));
        }
        if source.keeps_rows() && outbox.on_sent == OnSent::Delete {
            let text =
                "has no effect on a source table: remove it, and write sent = \"delete\" to delete its rows";
            checker.reject(&format!("{entry}.on_sent"), text);
        }

        // Any outbox's `table` counts, also this one's. Of two equal source tables, only the later is reported.
        let is_taken = |(at, other): (usize, &OutboxConfig)| {
            other.database == outbox.database
                && (retry_tables[at].as_ref() == Ok(table)
                    || at < index && other.source.as_ref().is_some_and(|other| other.table == *table))
        };
        if outboxes.iter().enumerate().any(is_taken) {
            let text = format!(
                "table {table} is already used by an outbox: name it only here, and give [[outbox]] another \
                 table for the events that fail, such as consign_retry"
            );
            checker.reject(&format!("{key}.table"), text);
        }
    }
}
