//! Builds and runs the statements that insert and read markers (deduplication records).
//!
//! A marker has a consumer name and a business key. It also stores either some values of the message, in
//! *comparison columns* that the config names, or a fingerprint of the message. When the key arrives again,
//! they show whether the message is a duplicate or a conflict.
//!
//! The statements depend on those columns, so [`PreparedInbox`] renders them on first use and caches them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::event::EventId;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::StoreError;
use consign_core::value::Value;

use crate::driver::catalog;
use crate::driver::catalog::AlterTarget;
use crate::driver::dialect::Dialect;
use crate::driver::handlers::Plans;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::content::stores_content;
use crate::inbox::progress::ProgressStatements;
use crate::sql::{MARKER_INSERT, MARKER_LATEST, MARKER_SELECT};
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping};

/// Maximum number of cached statements. A config needs one per consumer.
const CACHE_MAX: usize = 256;

/// The introspected marker table, with the cached statements for markers and handlers.
#[derive(Debug)]
pub(crate) struct PreparedInbox {
    dialect: Dialect,
    mapping: MarkerMapping,
    shape: TableShape,
    alter_target: AlterTarget,
    inserts: MarkerStatementCache<Insert>,
    selects: MarkerStatementCache<Select>,
    pub(crate) progress: ProgressStatements,
    pub(crate) plans: Arc<Plans>,
}

/// A statement cache, keyed by comparison columns.
type MarkerStatementCache<T> = Mutex<HashMap<Vec<String>, Arc<T>>>;

/// The INSERT for markers with one set of comparison columns.
#[derive(Debug)]
struct Insert {
    text: Sql,
    /// The value stored for a message without an id: NULL, or an empty string if the column is NOT NULL.
    no_event_id: Option<&'static str>,
    /// The parameter of each comparison column, and its fractional-second digits if it is a timestamp.
    compared: Vec<(String, Option<u32>)>,
}

/// The SELECT for markers with one set of comparison columns.
#[derive(Debug)]
struct Select {
    text: Sql,
    /// The variant that reads the latest committed rows, whatever the transaction's snapshot.
    latest: Sql,
    /// The comparison columns, each with its name in the config.
    columns: Vec<(String, Column)>,
    /// How to make the key columns compare byte by byte.
    collation_fix: String,
}

/// A bound INSERT and the operations whose markers it inserts.
pub(crate) type BoundInsert<'a, 'o> = (Query, &'a [&'o Operation]);

/// A prepared query for some markers of one consumer.
pub(crate) struct MarkerQuery {
    select: Arc<Select>,
    consumer: String,
    keys: Vec<String>,
    /// The keys that the table can store. No other key has a marker, and the server may reject it.
    storable: Vec<String>,
}

impl PreparedInbox {
    /// Reads the marker table's definition. Fails if the table or one of its key columns is missing.
    pub(crate) async fn read(session: &mut Session<'_>, mapping: MarkerMapping) -> Result<Self, UnitError> {
        let shape = catalog::shape(session, MarkerMapping::TABLE, mapping.names()).await?;
        let table = mapping.table();
        let missing = |what: String| {
            StoreError::Schema(format!(
                "{what}: run `consign migrate`, or correct the table and column names in the config"
            ))
        };
        let shape = shape.ok_or_else(|| missing(format!("table {table} does not exist")))?;
        let lacking = shape.missing(&["consumer_name", "business_key"]);
        if !lacking.is_empty() {
            return Err(missing(format!("{table} lacks {}", lacking.join(", "))).into());
        }
        let alter_target = session.alter_target(table).await?;
        Ok(Self {
            dialect: session.dialect(),
            mapping,
            shape,
            alter_target,
            inserts: Mutex::default(),
            selects: Mutex::default(),
            progress: ProgressStatements::new(session.dialect()),
            plans: Arc::default(),
        })
    }

    pub(super) const fn mapping(&self) -> &MarkerMapping {
        &self.mapping
    }

    pub(super) const fn shape(&self) -> &TableShape {
        &self.shape
    }

    /// Builds the INSERTs for these markers, in order. Fails if the table would truncate or alter a value.
    pub(crate) fn build_inserts<'a, 'o>(
        &self,
        operations: &'a [&'o Operation],
    ) -> Result<Vec<BoundInsert<'a, 'o>>, StoreError> {
        let mut ready = Vec::new();
        for group in operations.chunk_by(|left, right| same_columns(left, right)) {
            let Some(first) = group.first() else { continue };
            let insert = self.insert_statement(first)?;
            for operation in group {
                self.check(operation)?;
            }
            ready.push((insert.bind(group), group));
        }
        Ok(ready)
    }

    /// Prepares the query for the markers of `operations`, which must all belong to one consumer.
    pub(crate) fn prepare_read(&self, operations: &[&Operation]) -> Result<MarkerQuery, StoreError> {
        let mut columns: Vec<&str> = Vec::new();
        for operation in operations {
            for column in operation.marker_columns() {
                if !columns.contains(&column) {
                    columns.push(column);
                }
            }
            if operation.uses_fingerprint() && !self.shape.has("fingerprint") {
                return Err(self.missing_column_error("fingerprint"));
            }
        }
        let keys: Vec<String> = operations.iter().map(|operation| operation.key.clone()).collect();
        let fits = |key: &&String| {
            (self.dialect.check_value)(&Value::Text((*key).clone()), &self.shape.columns["business_key"])
                .is_ok()
        };
        Ok(MarkerQuery {
            storable: keys.iter().filter(fits).cloned().collect(),
            select: self.select_statement(&columns)?,
            consumer: operations.first().map(|operation| operation.consumer.clone()).unwrap_or_default(),
            keys,
        })
    }

    fn insert_statement(&self, operation: &Operation) -> Result<Arc<Insert>, StoreError> {
        // The hash of the whole content and that of the outbox are optional, and are left out if the table cannot store
        // them (`content.rs`).
        let (mut columns, has_fingerprint) = match &operation.comparison {
            Comparison::Columns(columns) => (
                columns.iter().map(|compared| compared.column.clone()).collect(),
                operation.outbox.is_some() && stores_content(&self.shape),
            ),
            digest @ Comparison::Fingerprint(_) => {
                (Vec::new(), !digest.is_content() || stores_content(&self.shape))
            }
        };
        let compared_columns = columns.len();
        columns.extend(has_fingerprint.then(|| "fingerprint".to_owned()));

        cached(&self.inserts, columns, |columns| {
            let mut identifiers = self.identifiers(&columns[..compared_columns])?;
            if has_fingerprint {
                if !self.shape.has("fingerprint") {
                    return Err(self.missing_column_error("fingerprint"));
                }
                identifiers.push(self.mapping.names()["fingerprint"].clone());
            }

            let present = self.shape.present();
            let rendering = self.dialect.rendering().names(self.mapping.names()).present(&present);
            let rendering = rendering.list("comparison", identifiers.iter().collect());
            let compared = |(name, column): (&String, &Identifier)| {
                (format!("comparison.{column}"), self.column(name).and_then(|column| column.fraction))
            };
            Ok(Insert {
                text: Sql::rendered(self.dialect, &rendering, MARKER_INSERT),
                no_event_id: self.shape.column("event_id").filter(|column| !column.nullable).map(|_| ""),
                compared: columns.iter().zip(&identifiers).map(compared).collect(),
            })
        })
    }

    fn select_statement(&self, columns: &[&str]) -> Result<Arc<Select>, StoreError> {
        let columns = columns.iter().map(|&column| column.to_owned()).collect();
        cached(&self.selects, columns, |columns| {
            let identifiers = self.identifiers(columns)?;
            let present = self.shape.present();
            let rendering = self.dialect.rendering().names(self.mapping.names()).present(&present);
            let rendering = rendering.list("comparison", identifiers.iter().collect());
            let text = |file| Sql::rendered(self.dialect, &rendering, file);
            let columns = columns.iter().filter_map(|name| Some((name.clone(), self.column(name)?.clone())));
            Ok(Select {
                text: text(MARKER_SELECT),
                latest: text(MARKER_LATEST),
                columns: columns.collect(),
                collation_fix: self.collation_fix(),
            })
        })
    }

    fn collation_fix(&self) -> String {
        let fix = |key: &str| (self.dialect.make_exact)(&self.alter_target, &self.shape.columns[key]);
        let mut fixes = vec![fix("consumer_name"), fix("business_key")];
        fixes.dedup();
        fixes.join("; ")
    }

    fn identifiers(&self, columns: &[String]) -> Result<Vec<Identifier>, StoreError> {
        let identifier = |name: &String| {
            let column = self.column(name).ok_or_else(|| self.missing_column_error(name))?;
            Identifier::column(&column.name).map_err(|error| StoreError::Schema(error.to_string()))
        };
        columns.iter().map(identifier).collect()
    }

    fn missing_column_error(&self, column: &str) -> StoreError {
        StoreError::Schema(format!(
            "{} has no comparison column {column}: run `consign migrate` to add the columns that the config \
             names, or add it yourself; consign's own columns cannot be used for comparison",
            self.mapping.table()
        ))
    }

    /// Checks that the table would store every value of the operation unchanged.
    fn check(&self, operation: &Operation) -> Result<(), StoreError> {
        if operation.uses_fingerprint() && !self.shape.has("fingerprint") {
            return Err(self.missing_column_error("fingerprint"));
        }
        if operation.comparison_version > 1 && !self.shape.has("comparison_version") {
            return Err(StoreError::Schema(format!(
                "{} lacks the column comparison_version, which the consumer needs for version {}: run \
                 `consign migrate`",
                self.mapping.table(),
                operation.comparison_version
            )));
        }

        let check_stored = |value: &Value, column: &Column| {
            (self.dialect.check_value)(value, column).map_err(StoreError::Data)
        };
        let event_id = operation.event_id.as_ref().map(EventId::as_str);
        if event_id.is_none()
            && let Some(column) = self.shape.column("event_id").filter(|column| !column.nullable)
            && !matches!(column.kind, ColumnKind::Text | ColumnKind::Bytes)
        {
            return Err(StoreError::Data(format!(
                "the message has no message id, but column {} is {} NOT NULL: allow NULL in that column",
                column.name, column.declared
            )));
        }

        let texts = [
            ("consumer_name", Some(operation.consumer.as_str())),
            ("business_key", Some(operation.key.as_str())),
            ("event_id", event_id),
        ];
        for (name, text) in texts {
            let (Some(column), Some(text)) = (self.shape.column(name), text) else { continue };
            check_stored(&Value::Text(text.into()), column)?;
        }

        if let Comparison::Columns(columns) = &operation.comparison {
            for compared in columns {
                if let Some(column) = self.column(&compared.column) {
                    check_stored(&compared.value, column)?;
                }
            }
        }
        Ok(())
    }

    /// Looks up a comparison column: any column of the table that is not one of consign's own.
    fn column(&self, name: &str) -> Option<&Column> {
        self.shape.others.get(&name.to_ascii_lowercase())
    }
}

impl Insert {
    fn bind(&self, group: &[&Operation]) -> Query {
        let event_ids = group.iter().map(|operation| operation.event_id.as_ref().map(EventId::as_str));
        let mut insert = query(&self.text)
            .with_columns()
            .list("consumer", group.iter().map(|operation| &operation.consumer))
            .list("key", group.iter().map(|operation| &operation.key))
            .list("event_id", event_ids.map(|id| id.or(self.no_event_id)))
            .list("aggregate_version", group.iter().map(|operation| operation.aggregate_version))
            .list("comparison_version", group.iter().map(|operation| operation.comparison_version));
        for (index, (parameter, fraction)) in self.compared.iter().enumerate() {
            let values = group.iter().map(|operation| match &operation.comparison {
                Comparison::Columns(columns) if index < columns.len() => {
                    match (&columns[index].value, fraction) {
                        // Truncate the fraction here, because some databases would round it.
                        (Value::Timestamp(instant), Some(digits)) => {
                            Bind::Utc(instant.cut(*digits).to_string())
                        }
                        (value, _) => value.into(),
                    }
                }
                Comparison::Columns(_) | Comparison::Fingerprint(_) => operation.stored_fingerprint().into(),
            });
            insert = insert.list(parameter.clone(), values);
        }
        insert
    }
}

impl MarkerQuery {
    /// Returns the marker of each key in order, or `None` where there is none.
    pub(crate) async fn run(
        &self,
        session: &mut Session<'_>,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        self.select(session, &self.select.text).await
    }

    /// Reads markers that an INSERT found taken, even if the transaction has an older snapshot.
    pub(crate) async fn run_latest(
        &self,
        session: &mut Session<'_>,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        self.select(session, &self.select.latest).await
    }

    async fn select(
        &self,
        session: &mut Session<'_>,
        text: &Sql,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        let mut found: HashMap<&str, Option<StoredMarker>> =
            self.keys.iter().map(|key| (key.as_str(), None)).collect();
        let select = query(text).set("consumer", &self.consumer).list("keys", &self.storable);
        for row in select.fetch_all(session).await? {
            let (consumer, key, marker) = self.select.marker(&row)?;
            match found.get_mut(key.as_str()).filter(|_| consumer == self.consumer) {
                Some(place) => *place = Some(marker),
                None => return Err(self.collation_error(&consumer, &key)),
            }
        }
        Ok(self.keys.iter().map(|key| found[key.as_str()].clone()).collect())
    }

    /// Returns the error for a collation that treats two different keys as equal, which would lose one of the
    /// operations. It is a data error, so only this message has to wait for the fix.
    fn collation_error(&self, consumer: &str, key: &str) -> UnitError {
        StoreError::Data(format!(
            "the marker table treats key {key:?} of consumer {consumer:?} as equal to a different key of \
             consumer {:?}: give both key columns a binary collation without padding: {}",
            self.consumer, self.select.collation_fix
        ))
        .into()
    }
}

impl Select {
    /// Decodes a row into its consumer name, business key and marker.
    fn marker(&self, row: &Row) -> Result<(String, String, StoredMarker), sqlx::Error> {
        let text = |index: usize| row.get::<Option<String>>(index);
        let named = |name: &str| if row.has(name) { row.get::<Option<String>>(name) } else { Ok(None) };
        let version: Option<i64> =
            if row.has("comparison_version") { row.get("comparison_version")? } else { None };
        // The comparison columns come last. Read them by position, because their names are user-defined.
        let first = row.len() - self.columns.len();
        let read_value = self.text.dialect().read_value;
        let columns: BTreeMap<String, Option<String>> = self
            .columns
            .iter()
            .enumerate()
            .map(|(index, (name, column))| {
                Ok((name.clone(), text(first + index)?.map(|text| read_value(text, column))))
            })
            .collect::<Result<_, sqlx::Error>>()?;
        let marker = StoredMarker {
            event_id: named("event_id")?.filter(|id| !id.is_empty()),
            columns,
            fingerprint: named("fingerprint")?,
            // Map an out-of-range version to one that no config defines.
            comparison_version: version.map(|version| u32::try_from(version).unwrap_or(u32::MAX)),
        };
        Ok((text(0)?.unwrap_or_default(), text(1)?.unwrap_or_default(), marker))
    }
}

/// Returns the statement for `columns`, and builds it with `make` on first use. A full cache is emptied.
fn cached<T>(
    cached: &MarkerStatementCache<T>,
    columns: Vec<String>,
    make: impl FnOnce(&[String]) -> Result<T, StoreError>,
) -> Result<Arc<T>, StoreError> {
    let mut cached = cached.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = cached.get(&columns) {
        return Ok(Arc::clone(known));
    }
    let made = Arc::new(make(&columns)?);
    if cached.len() >= CACHE_MAX {
        cached.clear();
    }
    cached.insert(columns, Arc::clone(&made));
    Ok(made)
}

fn same_columns(one: &Operation, other: &Operation) -> bool {
    match (&one.comparison, &other.comparison) {
        (Comparison::Fingerprint(_), Comparison::Fingerprint(_)) => {
            one.comparison.is_content() == other.comparison.is_content()
        }
        (Comparison::Columns(left), Comparison::Columns(right)) => {
            one.outbox.is_some() == other.outbox.is_some()
                && left
                    .iter()
                    .map(|compared| &compared.column)
                    .eq(right.iter().map(|compared| &compared.column))
        }
        (Comparison::Fingerprint(_), Comparison::Columns(_))
        | (Comparison::Columns(_), Comparison::Fingerprint(_)) => false,
    }
}
