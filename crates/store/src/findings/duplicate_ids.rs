//! Reports an outbox whose id column has no unique key, and the duplicate ids in it, for `doctor` and `status`.
//!
//! Relays find a row by its id, so they do not publish unsent rows that share one.

use std::collections::BTreeSet;

use consign_core::finding::Finding;

use crate::driver::catalog;
use crate::driver::catalog::new_index::NewIndex;
use crate::driver::checks::subject;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::{ids, run_sample};
use crate::flag::Flag;
use crate::operators::status::{UNTAKEN_MAX, UntakenRows};
use crate::sql::SAMPLE_DUPLICATE_IDS;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

/// Maximum number of ids listed in a message.
pub(crate) const NAMED_MAX: usize = 10;

/// Maximum number of rows searched for duplicate ids.
const SAMPLE_ROWS: u32 = 10_000;

/// The rows among which ids are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Among {
    AllRows,
    UnsentRows,
}

/// Reports an id column without a unique key. This is only a warning on a database where a partitioned table
/// may be unable to have that key.
pub(crate) async fn missing_key_finding(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Finding>, UnitError> {
    if catalog::has_unique_id(session, mapping, shape).await? {
        return Ok(None);
    }
    let repeated = find_repeated_ids(session, mapping, shape, Among::AllRows).await?;

    let dialect = session.dialect();
    let table = mapping.table();
    let index = NewIndex {
        table: table.clone(),
        name: format!("{:.50}_outbox-key", table.local()),
        is_unique: true,
        definition: format!("({})", mapping.names()["event_id"].quoted(dialect.quote)),
    };
    let add = index.statements(session).await?;

    let mut text =
        "the column has no unique key of its own, so duplicate ids are possible: relays do not publish \
         unsent rows that share an id"
            .to_owned();
    if !repeated.is_empty() {
        text = format!("{text}; duplicate ids found: {}", format_ids(&repeated));
    }

    let subject = subject(table, &shape.columns["event_id"]);
    Ok(Some(if dialect.partitioned_tables {
        Finding::warning(
            "outbox-key",
            subject,
            text,
            format!("unless the table is partitioned by another column: {add}"),
        )
    } else {
        Finding::error("outbox-key", subject, text, add)
    }))
}

/// Reports the unsent rows that share an id.
pub(crate) async fn unsent_duplicates_finding(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<UntakenRows>, UnitError> {
    if catalog::has_unique_id(session, mapping, shape).await? {
        return Ok(None);
    }
    let repeated = find_repeated_ids(session, mapping, shape, Among::UnsentRows).await?;
    let Some(example) = repeated.iter().min().cloned() else { return Ok(None) };
    let finding = Finding::error(
        "outbox-key-repeated",
        subject(mapping.table(), &shape.columns["event_id"]),
        format!(
            "event_id has no unique key, and relays do not publish {} unsent rows with duplicate ids: {}",
            repeated.len(),
            format_ids(&repeated)
        ),
        "give each of these rows its own id, or map event_id to a unique column in `columns` of this outbox",
    );
    let rows = (repeated.len() as u64).min(UNTAKEN_MAX.into());
    Ok(Some(UntakenRows { rows, example: Some(example), finding }))
}

/// Returns the id of each sampled row that shares its id with another row.
async fn find_repeated_ids(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
    among: Among,
) -> Result<Vec<String>, UnitError> {
    let Some(ids) = ids::usable_id_format(mapping, shape) else { return Ok(Vec::new()) };
    let flags = [(Flag::ANY_STATUS, among == Among::AllRows)];
    let select =
        query(&Sql::with_flags(session.dialect(), SAMPLE_DUPLICATE_IDS, mapping.names(), shape, flags));
    let rows = run_sample(session, select.set("limit", SAMPLE_ROWS)).await?;
    Ok(rows.iter().filter_map(|row| ids.find(row, "event_id").transpose()).collect::<Result<_, _>>()?)
}

fn format_ids(ids: &[String]) -> String {
    let distinct: BTreeSet<&String> = ids.iter().collect();
    let named = distinct.iter().take(NAMED_MAX).map(|id| format!("{id:?}")).collect::<Vec<_>>().join(", ");
    match distinct.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
