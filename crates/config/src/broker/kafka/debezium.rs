//! Validates `debezium` of a Kafka destination, with which consign writes the same records as Debezium's outbox
//! router, so that it can replace the connector without a change to consumers.
//!
//! A *converter* is Kafka Connect's serializer for a key or a value. Its output depends on the SQL type of the
//! column behind each [`Part`] of a record, so the config states those types. [`needed_settings`] compares them
//! with the real table, for `doctor` and the relay's start.

use consign_broker::kafka::{ColumnKind as Kind, ColumnType, Converter, DebeziumFormat, Part};
use consign_core::finding::Finding;
use consign_store::SourceTable;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::Identifier;

use super::keys::RawDebezium;
use crate::broker::{At, NeededSetting};
use crate::checker::Checker;

pub fn read(checker: &mut Checker<'_>, key: &str, raw: RawDebezium) -> DebeziumFormat {
    let converters = [
        ("string", Converter::String),
        ("json", Converter::Json),
        ("json-with-schema", Converter::JsonWithSchema),
    ];
    // There is no default, because the wrong converter would move keys to other partitions without any error.
    let mut converter = |name: &str, word| {
        let key = format!("{key}.{name}");
        let example =
            format!("{name} = \"string\", \"json\" or \"json-with-schema\", as in the connector's settings");
        let word = checker.required(&key, word, &example)?;
        checker.choice(&key, &word, &converters)
    };

    let mut format = DebeziumFormat::default();
    format.key_converter = converter("key_converter", raw.key_converter).unwrap_or_default();
    format.value_converter = converter("value_converter", raw.value_converter).unwrap_or(Converter::Json);
    for (name, is_set) in
        [("expand_json_payload", raw.expand_json_payload), ("envelope", !raw.envelope.is_empty())]
    {
        if is_set && format.value_converter == Converter::String {
            checker.reject(
                &format!("{key}.{name}"),
                "needs value_converter = \"json\": change that, or remove this key",
            );
        }
    }
    if raw.keep_null_fields && !raw.expand_json_payload {
        checker.reject(
            &format!("{key}.keep_null_fields"),
            "has no effect without expand_json_payload: remove it",
        );
    }

    if format.value_converter == Converter::JsonWithSchema && !raw.envelope.is_empty() {
        let example =
            "schema_prefix = \"TOPIC_PREFIX.SCHEMA.TABLE\", which starts the name of the envelope's schema";
        format.schema_prefix =
            checker.required(&format!("{key}.schema_prefix"), raw.schema_prefix, example).unwrap_or_default();
    } else {
        checker.forbid(key, &["schema_prefix"], "applies only to an envelope with a schema: remove it");
    }
    let fields: Vec<&str> = raw.envelope.iter().map(String::as_str).collect();
    // An envelope always has the field `payload`.
    checker.unique(&[&["payload"], &fields[..]].concat(), |_| format!("{key}.envelope"));
    for name in &raw.numeric_fields {
        checker.known(&format!("{key}.numeric_fields"), name, &fields, "add it to envelope");
    }

    format.key_type =
        raw.key_type.and_then(|text| column_type(checker, &format!("{key}.key_type"), &text, Part::Key));
    format.payload_type = raw
        .payload_type
        .and_then(|text| column_type(checker, &format!("{key}.payload_type"), &text, Part::Payload));
    for (name, text) in raw.header_types {
        let parsed = column_type(checker, &format!("{key}.header_types.{name}"), &text, Part::Header(&name));
        format.header_types.extend(parsed.map(|parsed| (name, parsed)));
    }

    format.numeric_key = raw.numeric_key;
    format.mysql_json = raw.mysql_json;
    format.expand_json_payload = raw.expand_json_payload;
    format.keep_null_fields = raw.keep_null_fields;
    format.tombstone_on_empty_payload = raw.tombstone_on_empty_payload;
    format.envelope = raw.envelope;
    format.numeric_fields = raw.numeric_fields;
    format.partition_header = raw.partition_header;
    format
}

fn column_type(checker: &mut Checker<'_>, key: &str, text: &str, part: Part<'_>) -> Option<ColumnType> {
    let parsed: ColumnType = checker.valid(key, text.parse())?;
    if !can_hold(part, parsed) {
        checker.reject(
            key,
            "a payload is text, json or bytes, and only a payload can be bytes: change the type",
        );
    }
    Some(parsed)
}

/// Returns whether this part of a record can be made from a column of this type.
fn can_hold(part: Part<'_>, column: ColumnType) -> bool {
    if part == Part::Payload {
        matches!(column.kind, Kind::Text | Kind::Json | Kind::Bytes)
    } else {
        column.kind != Kind::Bytes
    }
}

/// Returns the settings that the format lacks for the columns of `table`.
pub fn needed_settings(
    format: &DebeziumFormat,
    table: &SourceTable,
    columns: &[Column],
) -> Vec<NeededSetting> {
    let find =
        |name: &Identifier| columns.iter().find(|column| column.name.eq_ignore_ascii_case(name.as_str()));
    let headers = table.header_columns.iter().map(|(name, column)| (Part::Header(name), column));
    let parts = [(Part::Key, "aggregate_id"), (Part::Payload, "payload")].into_iter();
    let parts = parts.filter_map(|(part, standard)| Some((part, table.column(standard)?))).chain(headers);

    let mut needed = Vec::new();
    for (part, column) in parts.filter_map(|(part, name)| Some((part, find(name)?))) {
        let key = match part {
            Part::Header(name) => format!("header_types.{name:?}"),
            Part::Payload => "payload_type".to_owned(),
            _ => "key_type".to_owned(),
        };
        // `None` reports a column for which no setting gives Debezium's output.
        let setting = match type_of(column).filter(|actual| can_hold(part, *actual)) {
            Some(actual) if !format.needs_type(part, actual) => continue,
            actual => actual.map(|actual| format!("{key} = \"{actual}\"")),
        };
        needed.push(NeededSetting { column: column.clone(), setting });
    }

    // Debezium writes MySQL's JSON without spaces, which `mysql_json` imitates. PostgreSQL's JSON needs no setting.
    // Only MySQL's columns have a character set, which tells the two apart.
    let is_mysql = columns.iter().any(|column| column.character_set.is_some());
    if let Some(column) = table
        .column("payload")
        .and_then(find)
        .filter(|it| is_mysql && it.kind == ColumnKind::Json && !format.mysql_json)
    {
        needed.push(NeededSetting { column: column.clone(), setting: Some("mysql_json = true".into()) });
    }
    needed
}

/// Returns a column's type as the tables of data type mappings in Debezium's manual give it, or `None` if it is
/// unsupported. An unsigned integer gets a wider type where it needs one.
fn type_of(column: &Column) -> Option<ColumnType> {
    let declared = column.declared.to_ascii_lowercase();
    let name = declared.split(['(', ' ']).next().unwrap_or_default();
    let fraction_digits = u8::try_from(column.fraction.unwrap_or(6)).ok()?;
    let kind = match (name, declared.contains("unsigned")) {
        ("uuid", _) => Kind::Uuid,
        ("boolean", _) => Kind::Boolean,
        ("date", _) => Kind::Date,
        // As in Debezium 3.7: https://github.com/debezium/debezium/pull/7669
        ("tinyint", false) => Kind::TinyInt,
        ("tinyint", true) | ("smallint", false) => Kind::SmallInt,
        ("smallint" | "mediumint", _) | ("int" | "integer", false) => Kind::Integer,
        ("int" | "integer" | "bigint", _) => Kind::BigInt,
        ("datetime", _) => Kind::Timestamp(fraction_digits),
        ("timestamp", _) if declared.contains("without") => Kind::Timestamp(fraction_digits),
        ("timestamp", _) => Kind::TimestampTz(fraction_digits),
        _ => match column.kind {
            ColumnKind::Text => Kind::Text,
            ColumnKind::Json => Kind::Json,
            ColumnKind::Bytes => Kind::Bytes,
            _ => return None,
        },
    };
    Some(ColumnType::new(kind, column.nullable))
}

/// Checks that event ids will look like Debezium's.
pub fn check_id_prefixes(at: At<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for outbox in at.config.outboxes.iter().filter(|outbox| outbox.deleting_source().is_some()) {
        if let Some(prefix) = outbox.ids.prefix.as_ref().filter(|prefix| !prefix.is_empty()) {
            findings.push(Finding::warning(
                "debezium-id-prefix",
                format!("outbox {:?}", outbox.name),
                format!("the id header starts with {prefix:?}, so consumers cannot recognise an event that Debezium has sent too"),
                "set id_prefix = \"\" under [[outbox]]",
            ));
        }
    }
    findings
}

/// Returns the start of the topic names that this destination's route templates give, such as `outbox.event.` for
/// `outbox.event.{aggregate_type}`.
pub fn route_prefixes(At { config, name }: At<'_>) -> Vec<String> {
    let rules = config.routes.rules().iter().filter(|rule| rule.destination == *name);
    rules
        .filter_map(|rule| Some(rule.key.to_string().split_once('{')?.0.to_owned()))
        .filter(|prefix| !prefix.is_empty())
        .collect()
}
