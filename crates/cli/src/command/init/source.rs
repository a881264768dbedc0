//! Describes an application's own outbox table, which consign publishes without changing it.
//!
//! `proposal` infers the settings from `facts`, without I/O: `content` finds the columns of a message, and `marker`
//! those that show whether it was sent, with the meanings of their values from `values`. `name` takes column names
//! apart, and `given` reads `--column`. This file reads the samples, asks the questions and writes the result.
//!
//! `cursor` recognises tables that cannot be published, `rows` asks about data that contradicts the settings, `summary`
//! shows the result, and `order` says which order the config keeps.
//!
//! A *standard column* is a meaning that consign knows, such as `payload`. `--column payload=body` maps one to a
//! column of the table.

mod content;
mod cursor;
mod facts;
mod given;
mod marker;
mod name;
mod order;
mod proposal;
mod rows;
mod summary;
mod values;

use anyhow::ensure;
use consign_core::ports::StoreError;
use consign_operations::output::printable;
use consign_store::ValueCounts;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::OutboxMapping;
use consign_store::outbox::source::survey::filtered_value_counts;

use super::arguments::Arguments;
use super::draft::{Draft, Usage, usage};
use super::existing::Existing;
use super::sequence::{self, SerialColumn};
pub use content::PROPERTIES;
use content::{DEBEZIUM, MessageColumns};
use facts::{ALL_ROWS, Facts, GroupQuery, MANY_ROWS, Need, Stop};
use marker::SentMarker;
pub use order::order_notes;
use proposal::Proposal;
pub use summary::SourceSummary;

/// Writes `[[outbox]]` with its source table. `tables` are the names of all tables in the database.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    table: &Existing<'_>,
    tables: &[String],
) -> anyhow::Result<()> {
    let keys = table.database.unique_keys(&table.name).await?;
    let mut facts = Facts::new(table.name.clone(), table.is_file, table.columns.clone(), keys);
    // The inference stops at each fact that it lacks. Get that fact, and start the inference again.
    let Proposal { marker, content, is_debezium, possible_markers } = loop {
        let need = match proposal::infer(&facts, arguments) {
            Ok(proposal) => break proposal,
            Err(Stop::Invalid(problem)) => return Err(usage(problem)),
            Err(Stop::Needs(need)) => need,
        };
        add_fact(&mut facts, need, draft, table).await?;
    };
    if content.column("route_key").is_some() {
        draft.notes.push(
            "each row names its own topic or routing key, which replaces the route's. Make sure that it exists.".into(),
        );
    }
    // Without a marker the relay deletes published rows, so first rule out that the table needs them.
    if let Some(names) = possible_markers {
        if !is_debezium {
            cursor::reject(table, tables).await?;
        }
        confirm_deletion(draft, table, &names)?;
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
    if arguments.push_to.is_some() {
        draft.add("retention_days = 7    # the relay then deletes its record of each push, but no row of your table");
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

    // With `--column sequence=`, the user has declined a sequence.
    let is_sequence_given = arguments.column.iter().any(|(standard, _)| standard == "sequence");
    if is_debezium {
        sequence::require_unordered_debezium(draft, table)?;
    } else if content.column("sequence").is_none() && !is_sequence_given {
        sequence::require_unordered(draft, table, SerialColumn::Plain)?;
    }
    Ok(())
}

/// Gets a fact from the database or from the user.
async fn add_fact(facts: &mut Facts, need: Need, draft: &Draft, table: &Existing<'_>) -> anyhow::Result<()> {
    match need {
        Need::Sample(sample) => {
            let counts = read_sample(table, &sample).await.map_err(|error| explain(table, error))?;
            facts.samples.push((*sample, counts));
        }
        Need::AllowedValues(column) => {
            let values = table.database.allowed_values(&table.name, &column).await?;
            facts.allowed.insert(column.name, values);
        }
        Need::Answer { question, flags, rejection } => {
            if let Some(rejection) = rejection {
                eprintln!("{}", printable(&rejection));
            }
            let answer = draft.ask(None, &question, &flags, None)?;
            facts.answers.insert(question, answer);
        }
    }
    Ok(())
}

async fn read_sample(table: &Existing<'_>, sample: &GroupQuery) -> Result<ValueCounts, StoreError> {
    let columns: Vec<&Column> = sample.columns.iter().collect();
    let presence: Vec<&Column> = sample.presence.iter().collect();
    let count = |depth| {
        filtered_value_counts(table.database, &table.name, &columns, &presence, depth, &sample.filters)
    };
    match count(sample.depth).await {
        // `doctor` reports any value that the smaller sample lacks.
        Err(StoreError::Contended(_)) if sample.depth == ALL_ROWS => count(MANY_ROWS).await,
        counts => counts,
    }
}

/// Fails if `names` lists a column that may be a sent marker, unless the user says that none is.
fn confirm_deletion(draft: &Draft, table: &Existing<'_>, names: &[&str]) -> anyhow::Result<()> {
    let question = format!(
        "One of {names:?} may show that a row of {} was sent. If none does, may the relay delete sent rows (yes)?",
        table.name
    );
    let flags = "--column status=NAME or --column sent_at=NAME for the column that does, or --delete-sent";
    ensure!(
        names.is_empty() || draft.ask(None, &question, flags, None)? == "yes",
        Usage(format!("nothing was written: pass {flags}"))
    );
    Ok(())
}

/// Reads the table with the settings in the draft: its rows by state, and the first message.
async fn run_survey(draft: &Draft, table: &Existing<'_>) -> anyhow::Result<consign_store::SourceSurvey> {
    let source = draft.config()?.outboxes.remove(0).source.expect("the section was just written");
    table.database.survey_source(&source).await.map_err(|error| explain(table, error))
}

fn explain(table: &Existing<'_>, error: StoreError) -> anyhow::Error {
    match error {
        StoreError::Schema(text) => usage(format!("{text}. Correct the table, or the mapping with --column")),
        other => anyhow::Error::new(other).context(format!("cannot read {}", table.name)),
    }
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

fn write_source_table(
    draft: &mut Draft,
    table: &Existing<'_>,
    content: &MessageColumns<'_>,
    marker: &SentMarker<'_>,
) {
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

fn write_debezium_table(draft: &mut Draft, table: &Existing<'_>, content: &MessageColumns<'_>) {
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
