//! Infers the settings of a source table for `consign init`, without I/O. The same [`Facts`] (the table's
//! definition, samples and the user's answers) and flags always give the same result.
//!
//! If no sent marker is found, the relay would delete each row that it publishes. The proposal then lists the
//! columns that may be an overlooked marker, so that the caller can ask first.

#[cfg(test)]
mod tests;

use consign_store::SourceTable;

use super::content::{MessageColumns, PROPERTIES};
use super::facts::{Facts, GroupQuery, MANY_ROWS, Stop};
use super::marker::{SentMarker, has_marker_values, is_defined_like_marker};
use crate::command::init::arguments::Arguments;

pub struct Proposal<'t> {
    /// The columns that show whether a row was sent.
    pub marker: SentMarker<'t>,
    /// The columns from which a message is built.
    pub content: MessageColumns<'t>,
    /// Debezium's table has no marker and gets the shorter section `[outbox.append_only]`.
    pub is_debezium: bool,
    /// Set if the relay would delete sent rows although no flag asks for that: the columns that may be a marker.
    pub possible_markers: Option<Vec<&'t str>>,
}

/// Returns [`Stop::Needs`] if a fact is missing. The caller adds it to `table`, and calls again.
pub fn infer<'t>(table: &'t Facts, arguments: &Arguments) -> Result<Proposal<'t>, Stop> {
    let properties = PROPERTIES.map(|(standard, _)| standard);
    let known = [&SourceTable::COLUMNS[..], &["status", "sent_at"], &properties].concat();
    if let Some((other, _)) = arguments.column.iter().find(|(name, _)| !known.contains(&name.as_str())) {
        return Err(
            format!("--column {other} is not a standard column: use one of {}", known.join(", ")).into()
        );
    }
    let marker = SentMarker::find(arguments, table)?;
    let content = MessageColumns::find(arguments, table, &marker)?;
    let is_debezium = marker.pending.is_empty() && !table.is_file && content.is_debeziums(arguments);
    let deletes_unasked = !marker.keeps_rows() && !arguments.delete_sent;
    let possible_markers = deletes_unasked.then(|| possible_markers(table, &content, &marker)).transpose()?;
    Ok(Proposal { marker, content, is_debezium, possible_markers })
}

/// Returns the columns that may be the marker of a table without a known one. The relay would delete that table's rows.
fn possible_markers<'t>(
    table: &'t Facts,
    content: &MessageColumns<'_>,
    marker: &SentMarker<'_>,
) -> Result<Vec<&'t str>, Stop> {
    let mut names = Vec::new();
    for (column, _) in &table.columns {
        let may_be_marker = if content.column("created_at") == Some(column) {
            // A real creation time is never NULL. If this one is, a name such as `publication_date` was misread,
            // and the column may be the time of sending.
            table
                .counts(GroupQuery::of(column, &[], MANY_ROWS))?
                .iter()
                .any(|(values, _)| values[0].is_none())
        } else {
            (!content.has_role(column) || marker.is_filter(column))
                && (is_defined_like_marker(column, table.is_file) || has_marker_values(table, column)?)
        };
        names.extend(may_be_marker.then_some(column.name.as_str()));
    }
    Ok(names)
}
