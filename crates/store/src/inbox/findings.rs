//! The checks of a marker table in `consign doctor`, and those of consign's own tables beside it.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::catalog::{self, own_columns};
use crate::driver::checks::MIGRATE;
use crate::driver::database::Database;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::findings::{is_explained, names};
use crate::inbox::held;
use crate::table::mapping::{Identifier, MARKER_OPTIONAL, MarkerMapping};

/// The columns that a migration adds to these two tables if they lack them.
pub(crate) const CONFLICT_ADDED: [&str; 6] =
    ["id", "message_id", "message_type", "headers", "existing_payload", "existing_payload_bytes"];

pub(crate) const DEAD_DELIVERY_ADDED: [&str; 2] = ["id", "attempts"];

/// consign's own tables in a consumer's database, each with the consequence of its absence.
const OWN_TABLES: [(&str, &str); 5] = [
    ("consign_conflict", "conflicts cannot be recorded"),
    ("consign_dead_delivery", "dead letters cannot be recorded"),
    ("consign_progress", "consumers cannot use version or state guards"),
    (
        "consign_parked_delivery",
        "failed messages cannot be stored for a retry: they stay unacknowledged and hold up their queue",
    ),
    ("consign_audit", "operators cannot resolve conflicts or requeue dead letters"),
];

pub(crate) fn inbox<'a>(
    database: &'a Database,
    mapping: &'a MarkerMapping,
) -> BoxFuture<'a, Result<Vec<Finding>, StoreError>> {
    Box::pin(async move {
        let mapping = mapping.clone();
        database.read(move |session| async move { inbox_findings(session, &mapping).await }.boxed()).await
    })
}

/// Checks the marker table, then consign's own inbox tables, then the messages that are parked after
/// failures.
async fn inbox_findings(
    session: &mut Session<'_>,
    mapping: &MarkerMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = Vec::from_iter(names::dotted_name_findings(session, table).await?);
    if let Some(shape) = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await? {
        let optional = shape.missing(&MARKER_OPTIONAL);
        if !optional.is_empty() {
            findings.push(Finding::warning(
                "marker-column-optional",
                table.as_str(),
                format!("the table lacks {}: {}", optional.join(", "), describe_missing_columns(&optional)),
                MIGRATE,
            ));
        }

        for name in ["consumer_name", "business_key"] {
            if !shape.has(name) {
                findings.push(Finding::error(
                    "marker-column-missing",
                    table.as_str(),
                    format!("the table lacks the required column {name}"),
                    format!("in `columns` of [inbox], set the table's own column name for {name}"),
                ));
            }
        }

        let indexes = session.indexes(table).await?;
        findings.extend(session.markers(mapping, &shape, &indexes).await?);
    } else {
        let text = "the table does not exist";
        findings.push(Finding::error("marker-table-missing", table.as_str(), text, MIGRATE));
    }

    for (own, consequence) in OWN_TABLES {
        findings.extend(own_table(session, own, consequence).await?);
    }

    let parked = Identifier::table("consign_parked_delivery").expect("the constant is a valid table name");
    if catalog::exists(session, &parked).await? {
        match held::read_held_deliveries(session).await {
            Err(error) if is_explained(&error, &findings) => {}
            held => findings.extend(held?.iter().map(held::finding)),
        }
    }
    Ok(findings)
}

/// Describes the consequences of missing optional columns in the marker table.
fn describe_missing_columns(columns: &[&str]) -> String {
    let effect = |column: &&str| match *column {
        "fingerprint" => "consumers cannot compare by fingerprint",
        "applied_at" => "markers have no timestamp, so none can be purged",
        "aggregate_version" => "markers do not record aggregate versions",
        "comparison_version" => {
            "changing a consumer's comparison would turn duplicates of earlier messages into conflicts"
        }
        _ => "consign does not use the column",
    };
    columns.iter().map(effect).collect::<Vec<_>>().join("; ")
}

/// Checks that one of consign's own tables exists and has all its columns.
async fn own_table(
    session: &mut Session<'_>,
    table: &'static str,
    consequence: &str,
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
            format!("the table does not exist, so {consequence}"),
            MIGRATE,
        )));
    };

    let outdated = added.iter().any(|column| !present.contains(*column));
    Ok(outdated.then(|| {
        Finding::error(
            "inbox-table-outdated",
            table,
            format!("the table has an outdated layout, so {consequence}"),
            MIGRATE,
        )
    }))
}
