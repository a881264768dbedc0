//! Rows that share an id, in a table without a unique key on it.
//!
//! Claims and settles address a row by its id, so they cannot tell such rows apart, and consumers would take one for a
//! duplicate of the other. The rows stay NEW and are postponed, so that any number of them delays no other event. They are
//! published once their ids differ. Finding them costs one statement per claim, and only in such a table.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::introspection::{TableShape, look};
use crate::mapping::OutboxMapping;
use crate::outbox::prepared::Prepared;
use crate::refusals::Change;
use crate::session::{Bind, Session, query};
use crate::settling::micros;
use crate::sql::{ORDERED_DEFER, REPEATED_IDS};
use crate::statement::{lists, padded};
use crate::text::ListText;
use crate::unit::UnitError;

/// How long until a claim looks at the rows again.
pub(crate) const POSTPONEMENT: Duration = Duration::from_secs(30);

/// A message names at most this many ids.
pub(crate) const NAMED_MAX: usize = 10;

const REASON: &str = "not published: another unsent row has the same event_id, because event_id has no unique key; give each \
                      row its own id";

/// The statements for a table whose ids may repeat.
#[derive(Debug)]
pub(crate) struct RepeatedIds {
    select: ListText,
    postpone: ListText,
}

impl RepeatedIds {
    /// `None` where a unique key keeps ids from repeating.
    pub(super) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        shape: &TableShape,
        update_words: &[(&'static str, bool)],
    ) -> Result<Option<Self>, UnitError> {
        if look::has_unique_id(session, mapping, shape).await? {
            return Ok(None);
        }
        let (dialect, names) = (session.dialect(), mapping.names());
        let words = update_words.iter().copied().chain([("reason", true)]);
        Ok(Some(Self {
            select: ListText::with_words(dialect, REPEATED_IDS, names, shape, [("listed", true)]),
            postpone: ListText::with_words(dialect, ORDERED_DEFER, names, shape, words),
        }))
    }
}

/// Postpones the rows of those `ids` that several unsent rows have, and returns these ids in every spelling.
pub(crate) async fn postpone<'i>(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: impl Iterator<Item = &'i String>,
) -> Result<BTreeSet<String>, UnitError> {
    let mut repeated = BTreeSet::new();
    let Some(texts) = &prepared.repeated_ids else { return Ok(repeated) };
    let ids: BTreeSet<&str> = ids.map(String::as_str).collect();
    for list in lists(&Vec::from_iter(ids)) {
        let select = query(texts.select.sized(list.len()));
        let add = &mut |row| {
            repeated.extend(prepared.ids.find(&row, "event_id")?);
            Ok(())
        };
        select.bind_all(prepared.ids.bind_all(padded(list).copied())).each(session, add).await?;
    }
    let all: Vec<String> = repeated.iter().cloned().collect();
    if !all.is_empty() {
        prepared.refusals.change(&Postponing { prepared, texts }, session, &all).await?;
        let (count, event_ids) = (all.len(), &all[..all.len().min(NAMED_MAX)]);
        tracing::error!(count, ?event_ids, "{REASON}");
    }
    Ok(repeated)
}

struct Postponing<'a> {
    prepared: &'a Prepared,
    texts: &'a RepeatedIds,
}

impl Change for Postponing<'_> {
    fn name(&self) -> &'static str {
        "postpone"
    }

    async fn make(&self, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
        let mut update = query(self.texts.postpone.sized(ids.len())).bind(Bind::After(micros(POSTPONEMENT)));
        if self.prepared.shape.has("last_error") {
            update = update.bind(self.prepared.last_error(REASON));
        }
        update.bind_all(self.prepared.ids.bind_all(padded(ids).map(String::as_str))).execute(session).await?;
        Ok(())
    }
}
