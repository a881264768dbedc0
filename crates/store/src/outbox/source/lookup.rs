//! Reads listed rows of a source table again, for example to fetch large payloads or to copy rows to the retry
//! table.
//!
//! The leader holds no lock between its reads, so the application may have edited a row meanwhile. A [`RowKey`] has
//! the row's id and a checksum of its content at the earlier read. The `fetch` methods compare that checksum, and
//! `select` does not.
//!
//! By default, only pending rows are found. `Flag::ANY_STATE` lifts that restriction, and [`UNEVALUATED`] skips the
//! SQL expressions of the config.

use std::collections::HashMap;

use consign_core::source::RowKey;

use super::expression::UNEVALUATED;
use super::layout::Layout;
use super::row::DecodedRow;
use super::statements::ROWS_MAX;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::sql;

impl Layout {
    /// Reads unsent rows with their payloads, in the given order. Leaves out those that are gone, are no longer
    /// pending, or have another checksum.
    pub(super) async fn fetch(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
    ) -> Result<Vec<DecodedRow>, UnitError> {
        self.fetch_with_flags(session, rows, &[]).await
    }

    /// Like [`Self::fetch`], with the flags of `source_read_listed.sql`.
    pub(super) async fn fetch_with_flags(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<DecodedRow>, UnitError> {
        let found = self.select(session, rows, flags).await?.into_iter();
        let mut found: HashMap<_, _> =
            found.map(|row| ((row.key.id.clone(), row.key.checksum), row)).collect();
        let unchanged = |key: &RowKey| {
            Some(DecodedRow { key: key.clone(), ..found.remove(&(key.id.clone(), key.checksum))? })
        };
        Ok(rows.iter().filter_map(unchanged).collect())
    }

    /// Reads the rows with these ids, whatever their checksums.
    pub(super) async fn select(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<DecodedRow>, UnitError> {
        let mut found = Vec::new();
        for rows in rows.chunks(ROWS_MAX) {
            let take = &mut |row| self.decode_row(&row).map(|row| found.push(row));
            self.list_query(sql::SOURCE_READ_LISTED, rows, flags).each(session, take).await?;
        }
        Ok(found)
    }

    /// Returns the rows that the caller's next write may name, so that an edited row is not marked or deleted.
    ///
    /// A server compares the checksums in the write itself, so all rows are returned. SQLite cannot, so this reads
    /// the rows and leaves out the edited ones. Its transaction locks the whole database, so no row can change
    /// before the write.
    pub(super) async fn unchanged(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
    ) -> Result<Vec<RowKey>, UnitError> {
        if self.dialect.computes_checksums {
            return Ok(rows.to_vec());
        }
        let found = self.fetch_with_flags(session, rows, &[(Flag::ANY_STATE, true), UNEVALUATED]).await?;
        Ok(found.into_iter().map(|row| row.key).collect())
    }
}
