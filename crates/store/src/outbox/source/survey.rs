//! Reads what `consign init` and `consign doctor` need to know about a source table. Nothing here writes, and nothing
//! needs consign's own tables.

use consign_core::event::Event;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::filter::{self, RowFilter};
use super::fragments::sole_sent_marker;
use super::layout::Layout;
use super::state::{Intake, StrandedRows};
use super::table::SourceTable;
use crate::driver::catalog;
use crate::driver::catalog::constraint;
use crate::driver::catalog::new_index::NewIndex;
use crate::driver::database::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::findings::ids;
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::sql;
use crate::table::ids::UuidBytes;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{Identifier, Names, OutboxMapping};
use crate::table::status_column;

/// The rows of a source table under given settings. A count is `None` if the database did not finish it in time.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SourceSurvey {
    pub sent: Option<u64>,
    pub pending: Option<u64>,
    pub failed: Option<StrandedRows>,
    /// The rows in no state that the settings name.
    pub unknown: Option<StrandedRows>,
    /// The first event that a relay would publish, or why it could not.
    pub first: Option<Result<Event, String>>,
    /// The statement that creates an index of the pending rows, if the table needs one.
    pub missing_index: Option<String>,
    /// The byte order of binary ids, if it is not the configured one.
    pub id_bytes: Option<UuidBytes>,
}

/// The most combinations that `Database::value_counts` returns.
const COMBINATIONS_MAX: i32 = 64;

/// The combinations of values in some columns, each with its number of rows, the most frequent first. A value is text
/// of at most 300 characters, and `None` for NULL.
pub type ValueCounts = Vec<(Vec<Option<String>>, u64)>;

/// Returns `None` after a timeout.
fn none_on_timeout<T>(result: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match result {
        Err(StoreError::Contended(_)) => Ok(None),
        result => result.map(Some),
    }
}

/// Like [`Database::value_counts`], for the rows that pass `filters`. Counts any rows if the database does not find
/// those in time.
pub async fn filtered_value_counts(
    database: &Database,
    table: &Identifier,
    columns: &[&Column],
    presence: &[&Column],
    depth: u64,
    filters: &[RowFilter],
) -> Result<ValueCounts, StoreError> {
    if !filters.is_empty() {
        let condition = filter::condition(database, table, filters).await?;
        if let Some(counts) =
            none_on_timeout(database.value_counts_where(table, columns, presence, depth, &condition).await)?
        {
            return Ok(counts);
        }
    }
    database.value_counts(table, columns, presence, depth).await
}

impl Database {
    /// Checks the settings of a source table against the database, and counts its rows.
    pub async fn survey_source(&self, table: &SourceTable) -> Result<SourceSurvey, StoreError> {
        // An `Intake` runs the queries on a source table. Its retry table is a placeholder that is never
        // read.
        let source = Outbox::new(self.clone(), OutboxMapping::default(), "").intake(table.clone());
        let layout = source.read_unmigrated_layout().await?;

        let no_limit = i64::MAX.unsigned_abs();
        let first = layout.query(sql::SOURCE_READ, &[]).set("limit", 1);
        let first = none_on_timeout(source.list(first, |row| layout.decode_row(row)).await)?
            .and_then(|mut rows| rows.pop());

        let mut survey = SourceSurvey {
            sent: none_on_timeout(source.count(&layout, &[(Flag::SENT, true)], no_limit).await)?,
            pending: none_on_timeout(source.count(&layout, &[], no_limit).await)?,
            failed: none_on_timeout(source.stranded(&layout, Flag::FAILED).await)?,
            unknown: none_on_timeout(source.stranded(&layout, Flag::OTHER).await)?,
            missing_index: source.missing_pending_index(&layout).await?.map(|index| index.statement),
            ..SourceSurvey::default()
        };

        let reading = self.read(move |session| {
            async move {
                // A large payload is not read with its row, so fetch it now.
                let first = match first {
                    Some(row) if row.is_partial => layout.fetch(session, &[row.key]).await?.pop(),
                    first => first,
                };
                // Describe the id column as an outbox's, to reuse the check of the byte order of binary
                // UUIDs.
                let table = &layout.table;
                let mapping = OutboxMapping::new(table.table.clone()).with_ids(table.ids.clone());
                let mapping = mapping.with_column("event_id", table.event_id.clone()).unwrap_or_default();
                let mut shape = TableShape::default();
                shape.columns.insert("event_id".into(), layout.columns[&table.event_id].clone());
                Ok((first.map(|row| row.event), ids::other_order(session, &mapping, &shape).await?))
            }
            .boxed()
        });
        (survey.first, survey.id_bytes) = reading.await?;
        Ok(survey)
    }

    /// Counts up to `depth` rows of a table by their values in `columns`. Of the columns in `presence`, it reads only
    /// whether they are NULL. Returns at most 64 combinations.
    pub async fn value_counts(
        &self,
        table: &Identifier,
        columns: &[&Column],
        presence: &[&Column],
        depth: u64,
    ) -> Result<ValueCounts, StoreError> {
        self.value_counts_where(table, columns, presence, depth, "TRUE").await
    }

    async fn value_counts_where(
        &self,
        table: &Identifier,
        columns: &[&Column],
        presence: &[&Column],
        depth: u64,
        condition: &str,
    ) -> Result<ValueCounts, StoreError> {
        let name = |column: &Column| {
            Identifier::column(&column.name).map_err(|it| StoreError::Schema(it.to_string()))
        };

        let mut values = Vec::new();
        for column in columns {
            let name = name(column)?;
            let is_bit = column.kind == ColumnKind::Other && column.declared.starts_with("bit");
            let value =
                if is_bit { format!("@integer(@source.\"{name}\")") } else { format!("@source.\"{name}\"") };
            values.push(format!("@exact(@left(@text({value}), 300))"));
        }
        for column in presence {
            values.push(format!("CASE WHEN @source.\"{}\" IS NOT NULL THEN 'set' END", name(column)?));
        }

        let aliases: Vec<String> = (0..values.len()).map(|place| format!("value{place}")).collect();
        let aliased: Vec<String> =
            values.iter().zip(&aliases).map(|(value, alias)| format!("{value} AS {alias}")).collect();
        let mut names = Names::from([("configured_source_table", table.clone())]);
        names.define("passes_filters", condition.to_owned());
        names.define("value_aliases", aliases.join(", "));
        names.define("value_columns", aliased.join(", "));

        let text = Sql::new(self.dialect(), sql::SOURCE_VALUES, &names, &TableShape::default());
        let select = query(&text).set("depth", depth).set("limit", COMBINATIONS_MAX).once();
        self.list(select, |row| {
            let bytes = (0..values.len()).map(|place| row.get::<Option<Vec<u8>>>(place));
            let texts =
                bytes.map(|bytes| Ok(bytes?.map(|bytes| String::from_utf8_lossy(&bytes).into_owned())));
            Ok((texts.collect::<Result<_, sqlx::Error>>()?, row.get("counted")?))
        })
        .await
    }

    /// Returns the values that a column's enum type or CHECK constraint allows; none if it has neither.
    pub async fn allowed_values(
        &self,
        table: &Identifier,
        column: &Column,
    ) -> Result<Vec<String>, StoreError> {
        if let Some(values) = status_column::declared(column) {
            return Ok(values);
        }
        let table = table.clone();
        let reading = self.read(move |session| {
            async move {
                let rows = catalog::introspect_table(session, sql::INTROSPECT_CONSTRAINTS, &table).await?;
                Ok(rows.iter().map(|row| row.get("definition")).collect::<Result<Vec<String>, _>>()?)
            }
            .boxed()
        });
        match reading.await {
            // MySQL has CHECK constraints only since 8.0.16.
            Err(StoreError::Schema(_)) => Ok(Vec::new()),
            definitions => Ok(definitions?
                .iter()
                .find_map(|it| constraint::checked(it, &column.name, self.dialect().lexicon))
                .unwrap_or_default()),
        }
    }

    /// Returns the columns of each primary or unique key of a table, in lower case. Shorter keys come first.
    pub async fn unique_keys(&self, table: &Identifier) -> Result<Vec<Vec<String>>, StoreError> {
        let table = table.clone();
        let mut indexes = self.read(|session| async move { session.indexes(&table).await }.boxed()).await?;
        indexes.retain(|index| index.unique && !index.partial);
        indexes.sort_by_key(|index| index.parts.len());
        Ok(indexes.iter().map(crate::table::introspection::Index::columns).collect())
    }
}

/// An index that a source table needs.
pub(crate) struct MissingIndex {
    pub(crate) reason: &'static str,
    pub(crate) statement: String,
}

impl Intake {
    /// Returns one index at a time, because that of the pending rows may serve both purposes.
    pub(crate) async fn missing_index(&self) -> Result<Option<MissingIndex>, StoreError> {
        let layout = self.layout().await?;
        match self.missing_pending_index(&layout).await? {
            None => self.missing_marker_index(&layout).await,
            missing => Ok(missing),
        }
    }

    async fn missing_pending_index(&self, layout: &Layout) -> Result<Option<MissingIndex>, StoreError> {
        if !self.table.keeps_rows() {
            return Ok(None);
        }
        let reason = if !self.finds_pending_rows_by_index(layout).await? {
            "the pending rows have no index, so each poll reads the whole table, and the relay polls less often"
        } else if self.may_read_many_sent_rows(layout).await? {
            "no index has the pending rows in the order of publishing, so if the table is analyzed during a backlog, \
             each read of new events can pass all sent rows"
        } else {
            return Ok(None);
        };

        let statement = self.index_statement(layout, "pending", "@pending_index_definition").await?;
        Ok(Some(MissingIndex { reason, statement }))
    }

    /// A partial index of the pending rows does not have the failed rows, or those with an unknown status.
    async fn missing_marker_index(&self, layout: &Layout) -> Result<Option<MissingIndex>, StoreError> {
        let Some((marker, _)) = sole_sent_marker(&self.table) else { return Ok(None) };
        let is_searched = !self.table.has_only_two_states() || !self.table.failed.is_empty();
        if !is_searched || layout.indexed.unsent_rows || !self.has_many_sent_rows(layout).await? {
            return Ok(None);
        }

        let reason = "no index finds the rows that are neither pending nor sent, so `status` and the dashboard read all \
                      sent rows in search of them";
        let statement = self.index_statement(layout, "marker", &format!("(\"{marker}\")")).await?;
        Ok(Some(MissingIndex { reason, statement }))
    }

    /// `prefix` begins the index's name, and `template` has its columns and its condition.
    async fn index_statement(
        &self,
        layout: &Layout,
        prefix: &str,
        template: &str,
    ) -> Result<String, StoreError> {
        let table = self.table.table.local().replace(['.', '-'], "_");
        let definition = layout.dialect.rendering().names(&layout.names).render(template);
        let index = NewIndex {
            table: self.table.table.clone(),
            name: format!("{prefix}_{table:.50}"),
            is_unique: false,
            definition: definition.lines().map(str::trim).collect::<Vec<_>>().join(" "),
        };
        index.statements_for(self.outbox.store()).await
    }

    async fn finds_pending_rows_by_index(&self, layout: &Layout) -> Result<bool, StoreError> {
        // Only the planner knows whether a partial index applies. `PAGED` implies MySQL, which has none.
        if layout.has_flag(Flag::PENDING_INDEX) || layout.has_flag(Flag::PAGED) {
            return Ok(layout.has_flag(Flag::PENDING_INDEX));
        }
        let explain = layout.query(sql::SOURCE_PLAN, &[]).once();
        let plan = self.list(explain, |row| row.get::<String>(row.len() - 1)).await?.join("\n");

        // These are the words of PostgreSQL's and SQLite's query plans.
        let uses_index = ["Index Scan", "Index Only Scan", " INDEX "].iter().any(|step| plan.contains(step));
        Ok(uses_index && !plan.contains("Seq Scan"))
    }

    /// Returns whether a read may pass a large history to save a sort. On MySQL, an index hint prevents that.
    async fn may_read_many_sent_rows(&self, layout: &Layout) -> Result<bool, StoreError> {
        let may_avoid_sort = layout.indexed.sorts_only_with_sent_rows && !layout.has_flag(Flag::PAGED);
        Ok(may_avoid_sort && self.has_many_sent_rows(layout).await?)
    }

    async fn has_many_sent_rows(&self, layout: &Layout) -> Result<bool, StoreError> {
        const MANY: u64 = 10_000;
        let sent = none_on_timeout(self.count(layout, &[(Flag::SENT, true)], MANY).await)?;
        Ok(sent.is_none_or(|rows| rows == MANY))
    }
}
