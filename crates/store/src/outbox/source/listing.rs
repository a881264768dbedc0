//! Lists the statements on a source table for `consign sql`. The table's [`Layout`] renders them, as it does for the
//! leader.
//!
//! The files in `sql/` are templates, whose optional lines are turned on by *flags*. At run time, each caller
//! passes its own flags. [`usual_flags`] repeats the most common choice for each file, so it must change with those
//! callers. `options` are further flags that the user has named.

use std::collections::BTreeMap;

use consign_core::ports::StoreError;
use consign_core::relay::Order;
use consign_core::source::Sequence;
use futures_util::FutureExt;

use super::layout::Layout;
use super::state::Intake;
use super::table::SourceTable;
use crate::driver::catalog::own_columns;
use crate::driver::database::Backend;
use crate::flag::{Flag, enabled_flags};
use crate::outbox::Outbox;
use crate::outbox::listing::Statement;
use crate::sql::{self, File};

/// The tables of consign that these statements may use.
const OWN_TABLES: [&str; 5] =
    ["consign_copy", "consign_intake", "consign_partition", "consign_passed_by", "consign_receipt"];

/// Like [`Outbox::statements`], for the statements that depend on the source `table`, whose retry table is `outbox`.
/// Returns none if `table` does not exist, and fails if it does not fit its settings.
pub async fn source_statements<D: Backend>(
    outbox: &Outbox<D>,
    table: &SourceTable,
    order: Order,
    options: &[&str],
) -> Result<BTreeMap<&'static str, Statement>, StoreError> {
    let name = table.table.clone();
    let reading = outbox.store().read(move |session| {
        async move {
            let mut missing = Vec::new();
            for own in OWN_TABLES {
                if own_columns(session, own, &[]).await?.is_none() {
                    missing.push(own);
                }
            }
            Ok((!session.columns(&name).await?.is_empty(), missing))
        }
        .boxed()
    });
    let (exists, missing) = reading.await?;
    if !exists {
        return Ok(BTreeMap::new());
    }

    let source = Intake { is_ordered: order != Order::Pipelined, ..outbox.intake(table.clone()) };
    let layout = source.layout().await?;
    let statements = sql::ALL.iter().filter_map(|&file| Some((file.0, statement(&layout, file, options)?)));
    // Leave out the statements that need a table which this database does not have.
    Ok(statements.filter(|(_, it)| !missing.iter().any(|own| it.sql.contains(own))).collect())
}

/// Renders one file. Returns `None` if it does not depend on a source table, or never runs on this one.
fn statement(layout: &Layout, file: File, options: &[&str]) -> Option<Statement> {
    let template = layout.dialect.template(file);
    if !Statement::needs_source_table(template) && file != sql::SOURCE_STATE {
        return None;
    }
    let usual = enabled_flags(usual_flags(layout, file, options)?);
    let flags: Vec<String> = usual.chain(options.iter().map(|&option| option.into())).collect();
    Some(layout.with_rendering(&flags, |rendering| Statement::new(layout.dialect, template, rendering)))
}

/// Returns the flags with which the leader usually runs `file`, or `None` if the statement is not listed.
fn usual_flags(layout: &Layout, file: File, options: &[&str]) -> Option<Vec<(Flag, bool)>> {
    let keeps_rows = layout.table.keeps_rows();
    // `LISTED` selects rows by their ids, and `FENCED` makes a write require the leader's lease.
    let listed = (Flag::LISTED, true);
    match file {
        // The first three are patterns that their callers complete, and the others are EXPLAIN statements.
        sql::SOURCE_EXPRESSION
        | sql::SOURCE_SAMPLE
        | sql::SOURCE_VALUES
        | sql::SOURCE_PLAN
        | sql::SOURCE_PROBE => None,
        sql::SOURCE_READ_LISTED => Some(vec![listed]),
        sql::SOURCE_MARK => {
            // One file marks rows as sent, failed or retrying. Show the first, unless `options` names another. Each
            // flag is paired with the macro that has its SET clause.
            let others = [(Flag::FAILED, "set_failed"), (Flag::RETRYING, "set_retrying")];
            let wanted = others.into_iter().find(|(flag, _)| options.contains(&flag.name()));
            let (mark, assignments) = wanted.unwrap_or((Flag::SENT, "set_sent"));
            (keeps_rows && layout.has_assignments(assignments))
                .then(|| vec![listed, (mark, true), (Flag::FENCED, mark == Flag::SENT)])
        }
        sql::SOURCE_DELETE => {
            // The DELETE compares checksums, except in an append-only table with UUIDs; see `@source_checksum`.
            let has_uuids = layout.has_flag(Flag::ID_UUID) || layout.has_flag(Flag::ID_BYTES);
            let checked = layout.dialect.computes_checksums && (layout.has_flag(Flag::MARKED) || !has_uuids);
            (!keeps_rows).then(|| vec![listed, (Flag::CHECKED, checked), (Flag::FENCED, true)])
        }
        sql::SOURCE_ROW_STATES => keeps_rows.then(|| vec![listed]),
        sql::SOURCE_BLOCKERS => layout.options.is_ordered.then(|| vec![(Flag::BOUNDED, true)]),
        sql::SOURCE_WAITING => {
            (keeps_rows && layout.options.is_ordered).then(|| vec![(Flag::STATUS_NEW, true)])
        }
        sql::SOURCE_SENT_NEWEST
        | sql::SOURCE_SENT_RANGE
        | sql::SOURCE_SENT_RANGE_COUNT
        | sql::SOURCE_SENT_RANGE_LAST
        | sql::SOURCE_UNSENT_RANGE_LAST => {
            (keeps_rows && layout.verification_column.is_some()).then(|| vec![(Flag::AFTER, true)])
        }
        sql::SOURCE_POLL => Some(vec![layout.few_flag()]),
        sql::SOURCE_HORIZON => (layout.sequence() == Sequence::Serial).then(Vec::new),
        _ => Some(Vec::new()),
    }
}
