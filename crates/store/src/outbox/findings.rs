//! The checks of an outbox table in `consign doctor`: those of [`crate::findings`], and those of the driver.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::catalog;
use crate::driver::checks::MIGRATE;
use crate::driver::database::Database;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::findings::{
    VIEW, duplicate_ids, headers, ids, is_explained, missing_columns_fix, mutable_columns, names, unclaimable,
};
use crate::outbox::relay::systemic_failures;
use crate::table::introspection::TableShape;
use crate::table::mapping::{OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping};

/// Codes of the warnings about table definitions that break a relay's assumptions. Relays log them at start.
pub(crate) const ASSUMPTIONS: [&str; 2] = ["outbox-key", "outbox-column-changes"];

pub(crate) fn outbox<'a>(
    database: &'a Database,
    mapping: &'a OutboxMapping,
) -> BoxFuture<'a, Result<Vec<Finding>, StoreError>> {
    Box::pin(async move {
        let mapping = mapping.clone();
        database.read(move |session| async move { outbox_findings(session, &mapping).await }.boxed()).await
    })
}

/// Checks an outbox table. Stops at a missing table or required column, which all other checks need.
async fn outbox_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let dotted = names::dotted_name_findings(session, table).await?;
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        let missing =
            || Finding::error("outbox-table-missing", table.as_str(), "the table does not exist", MIGRATE);
        return Ok(vec![dotted.unwrap_or_else(missing)]);
    };

    let is_view = catalog::is_view(session, table).await?;
    let lacking = shape.missing(&OUTBOX_REQUIRED);
    if !lacking.is_empty() {
        return Ok(vec![Finding::error(
            "outbox-column-missing",
            table.as_str(),
            format!("the table lacks required columns: {}", lacking.join(", ")),
            missing_columns_fix(&lacking, is_view),
        )]);
    }

    let indexed = catalog::has_pending_index(session, mapping).await?;
    let driver_findings = session.outbox(mapping, &shape, indexed).await?;
    let portable = match portable_findings(session, mapping, &shape, is_view, indexed).await {
        Err(error) if is_explained(&error, &driver_findings) => Vec::new(),
        result => result?,
    };
    Ok(dotted.into_iter().chain(portable).chain(driver_findings).collect())
}

/// Runs the outbox checks that are the same for every database.
async fn portable_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
    is_view: bool,
    indexed: bool,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table();
    let mut findings = Vec::new();
    findings.extend(match ids::read(session.dialect(), mapping, shape) {
        Ok((_, finding)) => finding,
        Err(finding) => Some(finding),
    });
    findings.extend(ids::byte_order_finding(session, mapping, shape).await?);

    // Only the order of events needs `sequence`, and a migration does not add it to an existing table.
    let optional: Vec<&str> =
        shape.missing(&OUTBOX_OPTIONAL).into_iter().filter(|column| *column != "sequence").collect();
    if !optional.is_empty() {
        findings.push(Finding::warning(
            "outbox-column-optional",
            table.as_str(),
            format!(
                "the table lacks optional columns, so the features that need them are unavailable: {}",
                optional.join(", ")
            ),
            if is_view { VIEW } else { MIGRATE },
        ));
    }

    // A view has no indexes. The check of the claim's query plan covers the underlying table.
    if !is_view {
        findings.extend(duplicate_ids::missing_key_finding(session, mapping, shape).await?);
        findings.push(if indexed {
            Finding::fine("outbox-index", table.as_str(), "the index on pending rows exists")
        } else {
            let text = "the table has no index on status, available_at, event_id: every claim sorts and locks all due rows";
            Finding::error("outbox-index", table.as_str(), text, MIGRATE)
        });
    }

    findings.extend(mutable_columns::columns(session, mapping, shape).await?);
    findings.extend(headers::unreadable_header_findings(session, mapping, shape).await?);
    findings.extend(systemic_failures::findings(session, mapping, shape).await?);
    findings.extend(unclaimable_row_findings(session, mapping, shape).await?);
    Ok(findings)
}

/// Reports the rows that no relay can claim.
async fn unclaimable_row_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Vec<Finding>, UnitError> {
    let table = mapping.table().as_str();
    let unclaimable_rows = match unclaimable::find(session, mapping, shape).await {
        Ok(unclaimable_rows) => unclaimable_rows,
        // Without the index, scanning a large table exceeds the statement timeout.
        Err(error) if matches!(error.meaning(), StoreError::Contended(_)) => {
            let text = "the search for rows that no relay can claim timed out";
            return Ok(vec![Finding::warning("outbox-rows", table, text, MIGRATE)]);
        }
        Err(error) => return Err(error),
    };
    if unclaimable_rows.is_empty() {
        return Ok(vec![Finding::fine(
            "outbox-rows",
            table,
            "every waiting row has a valid status, due time and id",
        )]);
    }
    Ok(unclaimable_rows.into_iter().map(|rows| rows.finding).collect())
}
