//! Infers the settings of a source table. The same facts and flags always give the same result.

#[cfg(test)]
mod tests;

use consign_store::SourceTable;

use super::content::{Content, PROPERTIES};
use super::facts::{Facts, MANY_ROWS, Sample, Stop};
use super::marker::{Marker, has_marker_values, is_defined_like_marker};
use crate::command::init::arguments::Arguments;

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

/// Returns the columns that may be the marker of a table without a known one. The relay would delete that table's rows.
fn possible_markers<'t>(
    table: &'t Facts,
    content: &Content<'_>,
    marker: &Marker<'_>,
) -> Result<Vec<&'t str>, Stop> {
    let mut names = Vec::new();
    for (column, _) in &table.columns {
        let may_be_marker = if content.column("created_at") == Some(column) {
            // Every row has a creation time, so a `publication_date` that is NULL is something else.
            table.counts(Sample::of(column, &[], MANY_ROWS))?.iter().any(|(values, _)| values[0].is_none())
        } else {
            (!content.has_role(column) || marker.is_filter(column))
                && (is_defined_like_marker(column, table.is_file) || has_marker_values(table, column)?)
        };
        names.extend(may_be_marker.then_some(column.name.as_str()));
    }
    Ok(names)
}
