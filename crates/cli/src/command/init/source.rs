//! Describes an application's own outbox table, which consign publishes without changing it.
//!
//! `content` finds the columns of a message, and `marker` those that show whether it was sent, with the meanings of
//! their values from `values`. `name` takes column names apart, `cursor` recognises tables that cannot be published,
//! `rows` asks about data that contradicts the settings, `summary` shows the result, and `order` says which order
//! the config keeps.
//!
//! A *standard column* is a meaning that consign knows, such as `payload`. `--column payload=body` maps one to a
//! column of the table.

mod content;
mod cursor;
mod marker;
mod name;
mod order;
mod rows;
mod summary;
mod values;

use anyhow::ensure;
use consign_core::ports::StoreError;
use consign_store::SourceTable;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::OutboxMapping;
use toml::Value;

use super::Arguments;
use super::draft::{Draft, Usage, usage};
use super::table::Existing;
use content::Content;
use marker::Marker;
pub use order::order_notes;
pub use summary::Summary;

/// Debezium's names for the standard columns.
const DEBEZIUM: [(&str, &str); 5] = [
    ("event_id", "id"),
    ("aggregate_type", "aggregatetype"),
    ("aggregate_id", "aggregateid"),
    ("event_type", "type"),
    ("payload", "payload"),
];

/// What `--column` says about a standard column.
enum Given<'t> {
    /// No flag mentions the standard column, so it is inferred.
    Nothing,
    /// The flag names no column, so none gets this meaning.
    Unused,
    Columns(Vec<&'t Column>),
}

/// Returns what the last `--column STANDARD=…` says about `standard`.
fn given<'t>(arguments: &Arguments, table: &'t Existing<'_>, standard: &str) -> anyhow::Result<Given<'t>> {
    let Some((_, names)) = arguments.column.iter().rfind(|(name, _)| name == standard) else {
        return Ok(Given::Nothing);
    };
    if names.is_empty() {
        return Ok(Given::Unused);
    }
    let columns =
        names.split_terminator(',').map(|name| table.column(name)).collect::<anyhow::Result<Vec<_>>>()?;
    ensure!(
        columns.len() == 1 || ["event_id", "payload"].contains(&standard),
        Usage(format!("--column {standard} takes one column"))
    );
    Ok(Given::Columns(columns))
}

/// Returns a few distinct values of a column, cut to 300 characters.
async fn sample(table: &Existing<'_>, column: &Column) -> anyhow::Result<Vec<String>> {
    const ROWS: u64 = 200;
    let counts = table.database.value_counts(&table.name, &[column], &[], ROWS).await?;
    Ok(counts.into_iter().filter_map(|(mut values, _)| values.pop()?).collect())
}

/// Writes `[[outbox]]` with its source table. `tables` are the names of all tables in the database.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    table: &Existing<'_>,
    tables: &[String],
) -> anyhow::Result<()> {
    let known = || SourceTable::COLUMNS.into_iter().chain(["status", "sent_at"]);
    if let Some((other, _)) = arguments.column.iter().find(|(name, _)| known().all(|it| it != name)) {
        let known = known().collect::<Vec<_>>().join(", ");
        return Err(usage(format!("--column {other} is not a standard column: use one of {known}")));
    }
    let marker = Marker::find(draft, arguments, table).await?;
    let content = Content::find(draft, arguments, table, &marker).await?;
    // Debezium's table has no marker and gets the shorter section `[outbox.append_only]`.
    let is_debezium = marker.pending.is_empty() && !table.is_file && content.is_debeziums(arguments);
    // Without a marker the relay deletes published rows, so first rule out that the table needs them.
    if !marker.keeps_rows() && !arguments.delete_sent {
        if !is_debezium {
            cursor::reject(table, tables).await?;
        }
        marker::confirm_absence(draft, table, &content).await?;
    }

    draft.add("\n# Events that fail are retried from this table. `consign migrate` creates it.\n[[outbox]]");
    draft.set("table", retry_table(table, is_debezium));
    let is_numeric = content.id.iter().all(|column| column.kind == ColumnKind::Integer);
    if is_debezium && is_numeric && arguments.id_prefix.is_none() {
        // Consumers already know the ids without a prefix.
        draft.set("id_prefix", "");
    } else {
        table.write_id_prefix(draft, arguments, is_numeric)?;
    }
    let outbox_end = draft.text.len();
    if is_debezium {
        write_debezium_table(draft, table, &content);
    } else {
        write_source_table(draft, table, &content, &marker);
    }

    // If binary ids turn out to have another byte order, add that to `[[outbox]]` and read the table again.
    let mut survey = run_survey(draft, table).await?;
    if let Some(order) = survey.id_bytes {
        draft.text.insert_str(outbox_end, &format!("id_bytes = \"{}\"\n", order.word()));
        survey = run_survey(draft, table).await?;
    }
    rows::confirm(draft, arguments, table, &marker).await?;
    draft.survey = Some(survey);
    Ok(())
}

/// Reads the table with the settings in the draft: its rows by state, and the first message.
async fn run_survey(draft: &Draft, table: &Existing<'_>) -> anyhow::Result<consign_store::SourceSurvey> {
    let source = draft.config()?.outboxes.remove(0).append_only.expect("the section was just written");
    table.database.survey_source(&source).await.map_err(|error| match error {
        StoreError::Schema(text) => usage(format!("{text}. Correct the table, or the mapping with --column")),
        other => anyhow::Error::new(other).context(format!("cannot read {}", table.name)),
    })
}

/// Returns the name of the outbox table from which failed events are retried. Two source tables must not share one,
/// because they would also share its leader.
fn retry_table(table: &Existing<'_>, is_debezium: bool) -> String {
    let name = table.name.as_str().to_ascii_lowercase().replace('`', "").replace(['.', '-'], "_");
    if is_debezium && name == "outboxevent" {
        OutboxMapping::TABLE.into()
    } else {
        format!("consign_retry_{name:.38}")
    }
}

fn unused<'t>(table: &'t Existing<'_>, used: &[&str]) -> Vec<&'t str> {
    table.column_names().into_iter().filter(|name| !used.contains(name)).collect()
}

fn write_source_table(draft: &mut Draft, table: &Existing<'_>, content: &Content<'_>, marker: &Marker<'_>) {
    let name = &table.name;
    draft.add("\n# Your table. consign changes none of its columns, and writes only the values below.\n[outbox.source]");
    draft.set("table", name.as_str());
    content.write(draft);
    marker.write(draft);
    let mut used = content.used();
    used.extend(marker.used());
    let unused = unused(table, &used);
    if !unused.is_empty() {
        draft.comment(&format!(
            "Unused columns: {unused:?}. To publish one, write header_columns.HEADER = \"COLUMN\"."
        ));
        draft.notes.push(format!("consign does not use these columns: {unused:?}."));
    }
    draft.notes.push(if marker.pending.is_empty() {
        format!(
            "{name} has no sent marker, so the relay deletes each row that it has published. Producers must not \
             delete their rows, and existing rows wait for `consign adopt`."
        )
    } else {
        format!("stop the program that publishes from {name} before you start consign, or events are sent twice.")
    });
}

fn write_debezium_table(draft: &mut Draft, table: &Existing<'_>, content: &Content<'_>) {
    draft.add("\n# Debezium's table, unchanged. The relay deletes each row that it has published.\n[outbox.append_only]");
    draft.set("table", table.name.as_str());
    let mut used = Vec::new();
    for (standard, default) in DEBEZIUM {
        let Some(column) = content.column(standard) else { continue };
        used.push(column.name.as_str());
        if column.name != default {
            draft.set(&format!("columns.{standard}"), column.name.as_str());
        }
    }
    let unused = unused(table, &used);
    if !unused.is_empty() {
        draft.comment(&format!(
            "To publish one of {unused:?} as a header, write header_columns.HEADER = \"COLUMN\"."
        ));
    }
    draft.notes.push(format!(
        "{} is Debezium's table. Producers must not delete their rows, and existing rows wait for `consign adopt`. \
         Read docs/guides/debezium.md before you start the relay.",
        table.name
    ));
    draft.debezium = Some(table.columns.iter().map(|(column, _)| column.clone()).collect());
}

/// Returns one value as itself, and several as a list.
fn one_or_list(mut values: Vec<Value>) -> Value {
    if values.len() == 1 { values.remove(0) } else { values.into() }
}
