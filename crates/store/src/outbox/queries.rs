//! The queries of operators and of continuous verification. Most of their arguments and results are defined in
//! `crate::operators`.
//!
//! | Modules | Job |
//! |---|---|
//! | `status`, `sample` | count rows, and sample the events that wait |
//! | `find`, `dead` | list events by a filter, or as dead letters |
//! | `trace` | look up an event and its attempts |
//! | `walk` | scan all events for `consign reconcile`, and append missing ones |
//! | `relays` | find out whether a relay reads a table, and announce that one does |
//! | `sent_index` | read sent events in index order, for continuous verification |

use crate::driver::database::Backend;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql::File;

mod dead;
mod find;
pub mod relays;
mod sample;
pub mod sent_index;
pub mod status;
mod trace;
mod walk;

impl<D: Backend> Outbox<D> {
    /// Renders a read-only query on the outbox table for an operator's input. A value that its column cannot hold,
    /// such as a malformed UUID, [finds no rows](Query::searching) instead of failing.
    pub(in crate::outbox) fn search_query(
        &self,
        file: File,
        prepared: &Prepared,
        flags: impl IntoIterator<Item = (Flag, bool)>,
    ) -> Query {
        query(&Sql::with_flags(self.dialect(), file, &prepared.names, &prepared.shape, flags)).searching()
    }

    /// Returns whether an index of all rows starts with the column that has this standard name.
    pub(in crate::outbox) async fn has_index_on(
        &self,
        session: &mut Session<'_>,
        column: &str,
    ) -> Result<bool, UnitError> {
        let mapping = self.mapping();
        let actual = mapping.names()[column].as_str().to_ascii_lowercase();
        let indexes = session.indexes(mapping.table()).await?;
        Ok(indexes.iter().any(|index| !index.partial && index.columns().first() == Some(&actual)))
    }
}
