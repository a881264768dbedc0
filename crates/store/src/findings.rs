//! Findings: what `doctor` reports about the tables of a database. What differs is said beside each dialect.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::database::Database;
use crate::inbox::held;
use crate::introspection::look::{self, index_on, own_columns};
use crate::introspection::{Column, TableShape};
use crate::mapping::{
    Identifier, MARKER_OPTIONAL, MarkerMapping, OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping,
};
#[cfg(feature = "mysql")]
use crate::mysql;
use crate::schema::{CONFLICT_ADDED, DEAD_DELIVERY_ADDED, OUTBOX_CONTENT, PENDING_INDEX};
use crate::session::{Query, Row, Session};
#[cfg(feature = "sqlite")]
use crate::sqlite;
use crate::trouble;
use crate::unit::UnitError;

pub(crate) mod changing;
mod headers;
pub(crate) mod ids;
pub(crate) mod names;
mod repeated;
pub(crate) mod untaken;
pub(crate) mod words;

/// The warnings that a relay logs at its start: the table's definition breaks something that relays assume.
pub(crate) const ASSUMPTIONS: [&str; 2] = ["outbox-key", "outbox-column-changes"];

const MIGRATE: &str = "run `consign migrate`";
/// For a column of a type that the application needs.
pub(crate) const ANOTHER_COLUMN: &str = "give it a new name in `columns` of this outbox, and run `consign migrate`, which adds a column of that name";
/// A migration changes tables only.
const VIEW: &str = "add them to the view";

/// consign's own tables beside the markers, and what goes wrong without each.
const OWN_TABLES: [(&str, &str); 5] = [
    ("consign_conflict", "conflicts cannot be recorded"),
    ("consign_dead_delivery", "dead deliveries cannot be recorded"),
    ("consign_progress", "guards cannot work"),
    ("consign_parked_delivery", "deliveries wait in hand, in front of their queue"),
    ("consign_audit", "nobody can resolve a conflict or requeue a delivery"),
];

/// Checks an outbox table.
pub(crate) async fn outbox(database: &Database, mapping: &OutboxMapping) -> Result<Vec<Finding>, StoreError> {
    let mapping = mapping.clone();
    database.read(move |session| async move { outbox_findings(session, &mapping).await }.boxed()).await
}

/// Checks a marker table and consign's own tables beside it.
pub(crate) async fn inbox(database: &Database, mapping: &MarkerMapping) -> Result<Vec<Finding>, StoreError> {
    let mapping = mapping.clone();
    database.read(move |session| async move { inbox_findings(session, &mapping).await }.boxed()).await
}

async fn outbox_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let dotted = names::dotted(session, table).await?;
    let Some(shape) = look::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        let missing =
            || Finding::error("outbox-table-missing", table.as_str(), "there is no such table", MIGRATE);
        return Ok(vec![dotted.unwrap_or_else(missing)]);
    };
    let is_view = look::is_view(session, table).await?;
    let lacking = shape.missing(&OUTBOX_REQUIRED);
    if !lacking.is_empty() {
        return Ok(vec![Finding::error(
            "outbox-column-missing",
            table.as_str(),
            format!("lacks {}", lacking.join(", ")),
            remedy(&lacking, is_view),
        )]);
    }
    let mut findings = Vec::from_iter(dotted);
    findings.extend(match ids::read(session.dialect(), mapping, &shape) {
        Ok((_, finding)) => finding,
        Err(finding) => Some(finding),
    });
    findings.extend(ids::misread(session, mapping, &shape).await?);
    // Ordered publishing is what `sequence` is for, and a migration does not add it to a table with rows.
    let optional: Vec<&str> =
        shape.missing(&OUTBOX_OPTIONAL).into_iter().filter(|column| *column != "sequence").collect();
    if !optional.is_empty() {
        findings.push(Finding::warning(
            "outbox-column-optional",
            table.as_str(),
            format!("lacks {}, so what they bring is not available", optional.join(", ")),
            if is_view { VIEW } else { MIGRATE },
        ));
    }
    // A view has the indexes of the table behind it: the plan of the claim tells whether they serve.
    let index = index_on(session, mapping, &PENDING_INDEX).await?;
    if !is_view {
        findings.extend(repeated::key(session, mapping, &shape).await?);
        findings.push(match index {
            Some(_) => Finding::fine("outbox-index", table.as_str(), "the index of pending rows is there"),
            None => Finding::error(
                "outbox-index",
                table.as_str(),
                "no index on status, available_at, event_id: every claim sorts all due rows, and locks them",
                MIGRATE,
            ),
        });
    }
    findings.extend(changing::columns(session, mapping, &shape).await?);
    findings.extend(headers::unreadable(session, mapping, &shape).await?);
    findings.extend(trouble::findings(session, mapping, &shape).await?);
    findings.extend(match session {
        #[cfg(feature = "mysql")]
        Session::MySql(connection) => {
            mysql::findings::outbox(connection, mapping, &shape, index.is_some()).await?
        }
        #[cfg(feature = "sqlite")]
        Session::Sqlite(connection) => sqlite::findings::outbox(connection, mapping, &shape).await?,
    });
    findings.extend(rows(session, mapping, &shape).await?);
    Ok(findings)
}

/// Checks that relays take every row.
async fn rows(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table().as_str();
    let untaken = match untaken::look(session, mapping, shape).await {
        Ok(untaken) => untaken,
        // Without its index, a large table is not read in the time that a statement has.
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => {
            let text = "the server gave up looking for rows that no relay takes";
            return Ok(vec![Finding::warning("outbox-rows", table, text, MIGRATE)]);
        }
        Err(error) => return Err(error),
    };
    if untaken.is_empty() {
        return Ok(vec![Finding::fine(
            "outbox-rows",
            table,
            "every waiting row has a status, a date and an id that relays can claim",
        )]);
    }
    Ok(untaken.into_iter().map(|rows| rows.finding).collect())
}

/// The rows of a statement that samples the outbox; none when the server gives up on it, which `outbox-rows` reports.
async fn sampled(session: &mut Session<'_>, select: Query) -> Result<Vec<Row>, UnitError> {
    match select.fetch_all(session).await.map_err(UnitError::from) {
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => Ok(Vec::new()),
        rows => rows,
    }
}

/// What to do about columns that every outbox has. No migration can invent the application's own content.
pub(crate) fn remedy(lacking: &[&str], is_view: bool) -> String {
    let content: Vec<&str> =
        lacking.iter().copied().filter(|column| OUTBOX_CONTENT.contains(column)).collect();
    if !content.is_empty() {
        return format!("say in `columns` of this outbox what the table calls {}", content.join(", "));
    }
    if is_view { VIEW } else { MIGRATE }.into()
}

async fn inbox_findings(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = Vec::from_iter(names::dotted(session, table).await?);
    if let Some(shape) = look::shape(session, MarkerMapping::TABLE, mapping.names()).await? {
        let optional = shape.missing(&MARKER_OPTIONAL);
        if !optional.is_empty() {
            findings.push(Finding::warning(
                "marker-column-optional",
                table.as_str(),
                format!("lacks {}: {}", optional.join(", "), without(&optional)),
                MIGRATE,
            ));
        }
        for name in ["consumer_name", "business_key"] {
            if !shape.has(name) {
                findings.push(Finding::error(
                    "marker-column-missing",
                    table.as_str(),
                    format!("lacks {name}"),
                    format!("say in `columns` of [inbox] what the table calls {name}"),
                ));
            }
        }
        let indexes = look::indexes(session, table).await?;
        findings.extend(match session {
            #[cfg(feature = "mysql")]
            Session::MySql(connection) => {
                mysql::findings::markers(connection, mapping, &shape, &indexes).await?
            }
            #[cfg(feature = "sqlite")]
            Session::Sqlite(_) => sqlite::findings::markers(mapping, &shape, &indexes),
        });
    } else {
        let text = "there is no such table";
        findings.push(Finding::error("marker-table-missing", table.as_str(), text, MIGRATE));
    }
    for (own, use_of_it) in OWN_TABLES {
        findings.extend(own_table(session, own, use_of_it).await?);
    }
    let parked = Identifier::table("consign_parked_delivery").expect("a constant name");
    if look::exists(session, &parked).await? {
        findings.extend(held::held(session).await?.iter().map(held::finding));
    }
    Ok(findings)
}

/// What is not available without these optional columns of the marker table.
fn without(columns: &[&str]) -> String {
    let effect = |column: &&str| match *column {
        "fingerprint" => "consumers cannot compare by fingerprint",
        "applied_at" => "no marker is known to be old, so none can be purged",
        "aggregate_version" => "markers do not show versions",
        "comparison_version" => "a comparison cannot change without turning history into conflicts",
        _ => "it is not used",
    };
    columns.iter().map(effect).collect::<Vec<_>>().join("; ")
}

/// A table of consign's own: whether it is there, and as this version makes it.
async fn own_table(
    session: &mut Session<'_>,
    table: &'static str,
    use_of_it: &str,
) -> Result<Option<Finding>, UnitError> {
    let added: &[&'static str] = match table {
        "consign_conflict" => &CONFLICT_ADDED,
        "consign_dead_delivery" => &DEAD_DELIVERY_ADDED,
        _ => &[],
    };
    let Some(present) = own_columns(session, table, added).await? else {
        return Ok(Some(Finding::error(
            "inbox-table-missing",
            table,
            format!("there is no such table, so {use_of_it}"),
            MIGRATE,
        )));
    };
    let outdated = added.iter().any(|column| !present.contains(*column));
    Ok(outdated.then(|| {
        Finding::error(
            "inbox-table-outdated",
            table,
            format!("an earlier version of consign made it, so {use_of_it}"),
            MIGRATE,
        )
    }))
}

/// A column, as findings name it.
pub(crate) fn subject(table: &Identifier, column: &Column) -> String {
    format!("{table}.{}", column.name)
}
