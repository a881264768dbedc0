//! Finds waiting rows with invalid headers, which a relay would mark DEAD.

use consign_core::finding::Finding;

use crate::driver::checks::subject;
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::{ids, run_sample};
use crate::operators::status::UNTAKEN_MAX;
use crate::sql::WAITING_HEADERS;
use crate::table::headers;
use crate::table::introspection::TableShape;
use crate::table::mapping::OutboxMapping;

/// Checks the headers of the next [`UNTAKEN_MAX`] waiting rows.
pub(crate) async fn unreadable_header_findings(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<Option<Finding>, UnitError> {
    let (Some(column), Some(ids)) = (shape.column("headers"), ids::usable_id_format(mapping, shape)) else {
        return Ok(None);
    };

    let select = query(&Sql::new(session.dialect(), WAITING_HEADERS, mapping.names(), shape));
    let rows = run_sample(session, select.set("limit", UNTAKEN_MAX)).await?;
    let mut unreadable = Vec::new();
    for row in &rows {
        if let Some(Err(reason)) = row.get::<Option<Vec<u8>>>("headers")?.map(|text| headers::read(&text)) {
            unreadable.push((ids.find(row, "event_id")?.unwrap_or_default(), reason));
        }
    }

    Ok(unreadable.first().map(|(id, reason)| {
        Finding::warning(
            "outbox-headers",
            subject(mapping.table(), column),
            format!(
                "the headers cannot be parsed in {} of the next {} waiting rows, such as {id:?} ({reason}): \
                 a relay marks such events DEAD",
                unreadable.len(),
                rows.len()
            ),
            "correct these rows and their producer, so that headers is a JSON object or NULL",
        )
    }))
}
