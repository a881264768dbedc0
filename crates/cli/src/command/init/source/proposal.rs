//! Infers the settings of a source table. The same facts and flags always give the same result.

#[cfg(test)]
mod tests;

use consign_store::SourceTable;
use consign_store::introspection::Column;

use super::content::{Content, PROPERTIES};
use super::facts::{Facts, Stop};
use super::marker::{Marker, possible_markers};
use crate::command::init::Arguments;

pub struct Proposal<'t> {
    pub marker: Marker<'t>,
    pub content: Content<'t>,
    /// Debezium's table has no marker and gets the shorter section `[outbox.append_only]`.
    pub is_debezium: bool,
    /// Set if the relay would delete sent rows although no flag asks for that: the columns that may be a marker.
    pub possible_markers: Option<Vec<&'t str>>,
}

pub fn infer<'t>(table: &'t Facts, arguments: &Arguments) -> Result<Proposal<'t>, Stop> {
    let properties = PROPERTIES.map(|(standard, _)| standard);
    let known = [&SourceTable::COLUMNS[..], &["status", "sent_at"], &properties].concat();
    if let Some((other, _)) = arguments.column.iter().find(|(name, _)| !known.contains(&name.as_str())) {
        return Err(
            format!("--column {other} is not a standard column: use one of {}", known.join(", ")).into()
        );
    }
    let marker = Marker::find(arguments, table)?;
    let content = Content::find(arguments, table, &marker)?;
    let is_debezium = marker.pending.is_empty() && !table.is_file && content.is_debeziums(arguments);
    let deletes_unasked = !marker.keeps_rows() && !arguments.delete_sent;
    let possible_markers = deletes_unasked.then(|| possible_markers(table, &content, &marker)).transpose()?;
    Ok(Proposal { marker, content, is_debezium, possible_markers })
}

/// What `--column` says about a standard column.
pub enum Given<'t> {
    /// No flag mentions the standard column, so it is inferred.
    Nothing,
    /// The flag names no column, so none gets this meaning.
    Unused,
    Columns(Vec<&'t Column>),
}

/// Returns what the last `--column STANDARD=…` says about `standard`.
pub fn given<'t>(arguments: &Arguments, table: &'t Facts, standard: &str) -> Result<Given<'t>, Stop> {
    let Some((_, names)) = arguments.column.iter().rfind(|(name, _)| name == standard) else {
        return Ok(Given::Nothing);
    };
    if names.is_empty() {
        return Ok(Given::Unused);
    }
    let columns =
        names.split_terminator(',').map(|name| table.column(name)).collect::<Result<Vec<_>, _>>()?;
    if columns.len() != 1 && !["event_id", "payload"].contains(&standard) {
        return Err(format!("--column {standard} takes one column").into());
    }
    Ok(Given::Columns(columns))
}
