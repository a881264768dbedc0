//! Maps the columns of a table that has consign's own layout, or that `consign migrate` may extend to it.
//!
//! This step of `consign init` appends `[[outbox]]` to the draft config. A *standard column* is a column of
//! consign's own outbox table, such as `payload`. If the table has another name for it, the config gets a line such
//! as `columns.payload = "body"`. A table that must stay unchanged is handled by `source` instead.

use std::collections::BTreeMap;

use anyhow::Context;
use consign_core::finding::Finding;
use consign_store::ids::IdSettings;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::{Identifier, OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping};

use super::arguments::Arguments;
use super::draft::{Draft, usage};
use super::existing::Existing;
use super::sequence::{self, SerialColumn};
use super::statuses;

/// Other common names of the standard columns, in lower case and without underscores.
const SYNONYMS: [(&str, &str); 12] = [
    ("event_id", "id uuid messageid outboxid eventuuid"),
    ("event_type", "type messagetype eventname name topic"),
    ("payload", "body data content message eventdata eventpayload messagebody"),
    ("aggregate_id", "entityid"),
    ("aggregate_type", "entitytype"),
    ("status", "state"),
    ("attempts", "retries retrycount attemptcount"),
    ("available_at", "nextattemptat nextretryat scheduledat"),
    ("created_at", "occurredat occurredon occurredonutc createdon createddate creationtime"),
    ("sent_at", "publishedat processedat processedon processedonutc"),
    ("last_error", "error errormessage"),
    ("route_key", "routingkey"),
];

/// The columns with the application's own data, which a migration cannot add.
const CONTENT: [&str; 3] = ["event_id", "event_type", "payload"];

/// Writes `[[outbox]]`, and returns the table's errors that a migration does not fix.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    existing: &Existing<'_>,
) -> anyhow::Result<Vec<Finding>> {
    let Existing { database, name: table, columns, .. } = existing;
    let mapped = map_columns(draft, arguments, existing)?;
    let mut mapping = OutboxMapping::new(table.clone());
    for (standard, actual) in &mapped {
        mapping = mapping.with_column(standard, Identifier::column(actual).map_err(usage)?).map_err(usage)?;
    }
    let column =
        |standard| columns.iter().map(|it| &it.0).find(|it| it.name == mapping.names()[standard].as_str());

    draft
        .add("\n# Your existing table. `consign migrate` adds the columns that the relay needs.\n[[outbox]]");
    draft.set("table", table.as_str());
    for (standard, actual) in mapped.iter().filter(|(standard, actual)| standard != actual) {
        draft.set(&format!("columns.{standard}"), actual.as_str());
    }
    let is_used = |name: &str| name.starts_with("consign_") || mapped.values().any(|actual| actual == name);
    let unused: Vec<&str> =
        columns.iter().map(|it| it.0.name.as_str()).filter(|name| !is_used(name)).collect();
    if !unused.is_empty() {
        draft.comment(&format!("consign does not use these columns: {unused:?}"));
    }

    let is_consign_table = column("lease_token").is_some();
    if !is_consign_table {
        draft
            .notes
            .push(format!("stop any other program that publishes from {table} before you start consign."));
    }

    let statuses =
        statuses::map(draft, arguments, database, &mapping, column("status"), is_consign_table).await?;
    let is_numeric = column("event_id").is_some_and(|id| id.kind == ColumnKind::Integer);
    let ids = IdSettings {
        prefix: existing.write_id_prefix(draft, arguments, is_numeric)?,
        ..IdSettings::default()
    };

    if column("sequence").is_none() {
        if !column("event_id").is_some_and(|id| id.numbered) {
            sequence::require_unordered(draft, existing, SerialColumn::Unique)?;
        } else if draft.keeps_order {
            draft.notes.push(
                "ordered mode sorts this table by created_at and then by its serial id, which is not exact if the \
                 producers' clocks differ."
                    .into(),
            );
        }
    }

    let mapping = mapping.with_statuses(statuses).with_ids(ids);
    let review = database.review_outbox(mapping.clone()).await;
    let (errors, corrected_byte_order) = review.with_context(|| format!("cannot inspect {table}"))?;
    // It is set if the stored binary UUIDs make sense only in another byte order.
    if let Some(order) = corrected_byte_order {
        draft.set("id_bytes", order.word());
    }

    draft.can_index_aggregates =
        consign_store::outbox::order_index::supports_aggregate_index(database, mapping).await?;
    Ok(errors)
}

/// Maps standard column names to the table's names. `--column` decides first, then the standard name, then a synonym.
/// A standard column that the table lacks is left out, so that the migration adds it.
fn map_columns(
    draft: &Draft,
    arguments: &Arguments,
    found_table: &Existing<'_>,
) -> anyhow::Result<BTreeMap<String, String>> {
    let Existing { name: table, columns, .. } = found_table;
    let names = found_table.column_names();
    let existing = |name: &str| found_table.column(name).map(|column| column.name.clone());
    let plain = |name: &str| name.to_ascii_lowercase().replace('_', "");

    let mut mapped = BTreeMap::new();
    for (standard, actual) in &arguments.column {
        mapped.insert(standard.clone(), existing(actual)?);
    }
    for standard in OUTBOX_REQUIRED.into_iter().chain(OUTBOX_OPTIONAL) {
        if mapped.contains_key(standard) {
            continue;
        }

        let synonyms =
            SYNONYMS.iter().find(|(name, _)| *name == standard).map_or("", |(_, synonyms)| synonyms);
        let is_exact = |column: &Column| plain(&column.name) == plain(standard);
        // A nullable column is not taken for `available_at`, because the relay never claims a row in which it is
        // NULL. An auto-increment column is the sequence under any name.
        let is_synonym = |column: &Column| {
            synonyms.split_whitespace().any(|synonym| synonym == plain(&column.name))
                && (standard != "available_at" || !column.nullable)
                || standard == "sequence" && column.numbered
        };

        // Narrow down the candidates. Each comes with whether its values are unique.
        let mut found: Vec<&(Column, bool)> = columns.iter().collect();
        found.retain(|(it, _)| {
            (is_exact(it) || is_synonym(it)) && !mapped.values().any(|taken| *taken == it.name)
        });
        found.retain(|(it, _)| fits(standard, it, names.contains(&"lease_token")));
        // Consumers would skip events that share an id.
        if standard == "event_id" && found.iter().any(|(_, unique)| *unique) {
            found.retain(|(_, unique)| *unique);
        }
        if found.iter().any(|(it, _)| is_exact(it)) {
            found.retain(|(it, _)| is_exact(it));
        }

        let actual = if let [(column, _)] = found[..] {
            column.name.clone()
        } else if CONTENT.contains(&standard) {
            let question = format!("Which column of {table} is the {standard}: one of {names:?}?");
            let flag = format!("--column {standard}=NAME, or --table for another table");
            draft.insist(&question, &flag, existing)?
        } else if existing(standard).is_ok() {
            // An unsuitable column has the standard name, so the migration adds one under another name.
            format!("consign_{standard}")
        } else {
            continue;
        };
        mapped.insert(standard.into(), actual);
    }
    Ok(mapped)
}

/// Returns whether a column's type allows it to have the meaning of a standard column.
fn fits(standard: &str, column: &Column, is_consign_table: bool) -> bool {
    use ColumnKind::{DateTime, Integer, Other, Text};
    match standard {
        "available_at" | "locked_until" | "created_at" | "sent_at" => matches!(column.kind, DateTime | Text),
        "attempts" | "aggregate_version" => column.kind == Integer,
        "last_error" => column.kind == Text,
        "status" => {
            matches!(column.kind, Text | Integer | Other)
                && column.declared != "boolean"
                && !column.declared.starts_with("bit")
        }
        // In other tables, this column names a topic and not a destination of the config.
        "destination" => is_consign_table,
        _ => true,
    }
}
