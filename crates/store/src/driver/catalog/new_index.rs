//! Writes the statements with which a user can add an index while the application keeps writing to the table.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::database::Database;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::table::mapping::Identifier;

/// An index that a finding or an error suggests.
pub(crate) struct NewIndex {
    pub(crate) table: Identifier,
    /// Without quotes.
    pub(crate) name: String,
    pub(crate) is_unique: bool,
    /// The quoted columns in parentheses, and the condition of a partial index.
    pub(crate) definition: String,
}

/// How a database builds an index on one table without blocking writes.
pub(crate) enum IndexBuild {
    /// MySQL needs no option for that, and SQLite has none.
    Plain,
    Concurrent,
    /// PostgreSQL cannot index a partitioned table concurrently, but the table's index adopts equal indexes of its
    /// partitions ("CREATE INDEX" in its manual, under "Building Indexes Concurrently"). Holds their quoted names.
    ByPartition(Vec<String>),
}

impl NewIndex {
    /// Returns one line. If it has several statements, each must run outside of a transaction.
    pub(crate) async fn statements(self, session: &mut Session<'_>) -> Result<String, UnitError> {
        let Self { table, name, is_unique, definition } = self;
        let quote = session.dialect().quote;
        let create = if is_unique { "CREATE UNIQUE INDEX" } else { "CREATE INDEX" };
        let index = format!("{quote}{name}{quote} ON {} {definition}", table.quoted(quote));
        let build = session.index_build(&table).await?;
        Ok(match build {
            IndexBuild::Plain => format!("{create} {index}"),
            IndexBuild::Concurrent => format!("{create} CONCURRENTLY {index}"),
            IndexBuild::ByPartition(partitions) => {
                let first =
                    partitions.iter().map(|name| format!("{create} CONCURRENTLY ON {name} {definition}"));
                first.chain([format!("{create} {index}")]).collect::<Vec<_>>().join("; ")
            }
        })
    }

    /// Like [`Self::statements`], for a caller without a session.
    pub(crate) async fn statements_for(self, database: &Database) -> Result<String, StoreError> {
        database.read(move |session| async move { self.statements(session).await }.boxed()).await
    }
}
