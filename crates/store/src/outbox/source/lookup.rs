//! Reads rows of a source table again by their ids. A different checksum shows that the application has edited a row.

use std::collections::HashMap;

use consign_core::internal::source::RowKey;

use super::expression::UNEVALUATED;
use super::layout::Layout;
use super::row::Found;
use super::statements::ROWS_MAX;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::sql;
use crate::statement::flag::Flag;

impl Layout {
    /// Reads unsent rows with their payloads, in the given order. Leaves out those that are gone, are no longer
    /// pending, or have another checksum.
    pub(super) async fn fetch(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
    ) -> Result<Vec<Found>, UnitError> {
        self.fetch_with_flags(session, rows, &[]).await
    }

    /// Like [`Self::fetch`], with the flags of `source_read_listed.sql`.
    pub(super) async fn fetch_with_flags(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<Found>, UnitError> {
        let found = self.select(session, rows, flags).await?.into_iter();
        let mut found: HashMap<_, _> =
            found.map(|row| ((row.key.id.clone(), row.key.checksum), row)).collect();
        let unchanged =
            |key: &RowKey| Some(Found { key: key.clone(), ..found.remove(&(key.id.clone(), key.checksum))? });
        Ok(rows.iter().filter_map(unchanged).collect())
    }

    /// Reads the rows with these ids, whatever their checksums.
    pub(super) async fn select(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<Found>, UnitError> {
        let mut found = Vec::new();
        for rows in rows.chunks(ROWS_MAX) {
            let take = &mut |row| self.decode_row(&row).map(|row| found.push(row));
            self.list_query(sql::SOURCE_READ_LISTED, rows, flags).each(session, take).await?;
        }
        Ok(found)
    }

    /// Leaves out the rows whose content has changed, unless the write that follows compares checksums itself.
    /// No row can change between this read and the write, because a transaction of SQLite locks all rows.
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
