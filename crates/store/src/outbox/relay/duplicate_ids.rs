//! Handles rows that share an id, in a table without a unique key on it.
//!
//! Claims and settles address rows by id, and consumers would treat one such row as a duplicate of the other.
//! So the rows stay NEW and are postponed until their ids differ, without delaying other events. The check
//! costs one statement per claim, and only in such a table.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::findings::duplicate_ids::NAMED_MAX;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::rejected_rows::RowUpdate;
use crate::table::numbers::micros;

pub(crate) const POSTPONEMENT: Duration = Duration::from_secs(30);

const REASON: &str = "not published: another unsent row has the same event_id, because event_id has no unique key; give each \
                      row its own id";

#[derive(Debug)]
pub(crate) struct RepeatedIds {
    pub(in crate::outbox) select: Sql,
    pub(in crate::outbox) postpone: Sql,
}

/// Postpones all unsent rows that share one of `ids`. Returns the shared ids in every spelling found.
pub(crate) async fn postpone<'i>(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: impl Iterator<Item = &'i String>,
) -> Result<BTreeSet<String>, UnitError> {
    let mut repeated = BTreeSet::new();
    let Some(statements) = &prepared.repeated_ids else { return Ok(repeated) };
    let ids: BTreeSet<&str> = ids.map(String::as_str).collect();
    let add = &mut |row| {
        repeated.extend(prepared.ids.find(&row, "event_id")?);
        Ok(())
    };
    query(&statements.select).list("ids", prepared.ids.bind_all(ids)).each(session, add).await?;
    let all: Vec<String> = repeated.iter().cloned().collect();
    if !all.is_empty() {
        prepared.rejected_rows.change(&PostponeUpdate { prepared, statements }, session, &all).await?;
        let count = all.len();
        let event_ids = &all[..all.len().min(NAMED_MAX)];
        tracing::error!(count, ?event_ids, "{REASON}");
    }
    Ok(repeated)
}

struct PostponeUpdate<'a> {
    prepared: &'a Prepared,
    statements: &'a RepeatedIds,
}

impl RowUpdate for PostponeUpdate<'_> {
    fn name(&self) -> &'static str {
        "postpone"
    }

    async fn apply(&self, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
        let update = query(&self.statements.postpone)
            .list("ids", self.prepared.ids.bind_all(ids.iter().map(String::as_str)));
        let update = update.set("delay", micros(POSTPONEMENT)).set("error", self.prepared.last_error(REASON));
        update.execute(session).await?;
        Ok(())
    }
}
