//! Builds and runs the statements that insert and read markers (deduplication records).

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use consign_core::event::EventId;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::StoreError;
use consign_core::value::Value;

use crate::driver::dialect::Dialect;
#[cfg(feature = "mysql")]
use crate::driver::mysql::each::SetPlans;
use crate::driver::session::{Bind, Query, Row, Session, query};
#[cfg(feature = "sqlite")]
use crate::driver::sqlite::execute::Described;
use crate::driver::unit::UnitError;
use crate::inbox::progress::ProgressTexts;
use crate::sql::{MARKER_INSERT, MARKER_SELECT};
use crate::statement::packet::{self, weight_of};
use crate::statement::padded;
use crate::statement::text::{ListText, RowsText};
use crate::table::introspection::{Column, ColumnKind, TableShape, catalog};
use crate::table::mapping::{Identifier, MarkerMapping};

/// Maximum number of cached statements. A config needs one per consumer.
const CACHE_MAX: usize = 256;

/// Maximum number of standard columns that precede the comparison columns in an INSERT.
const STANDARD_COLUMNS_MAX: usize = 5;

/// The introspected marker table, with the cached statements for markers and handlers.
#[derive(Debug)]
pub(crate) struct Prepared {
    dialect: Dialect,
    mapping: MarkerMapping,
    shape: TableShape,
    inserts: StatementCache<Insert>,
    selects: StatementCache<Select>,
    pub(crate) progress: ProgressTexts,
    #[cfg(feature = "mysql")]
    pub(crate) sets: SetPlans,
    #[cfg(feature = "sqlite")]
    pub(crate) described: Described,
}

/// A statement cache, keyed by comparison columns.
type StatementCache<T> = Mutex<HashMap<Vec<String>, Arc<T>>>;

#[derive(Debug)]
struct Insert {
    text: RowsText,
    has_event_id: bool,
    /// The value stored for a message without an id: NULL, or an empty string if the column is NOT NULL.
    no_event_id: Option<&'static str>,
    has_version: bool,
    has_comparison_version: bool,
    /// The fractional-second digits of each comparison column; `None` for a column that is not a timestamp.
    fractions: Vec<Option<u32>>,
}

#[derive(Debug)]
struct Select {
    text: ListText,
    locked: ListText,
    columns: Vec<String>,
}

/// A bound INSERT and the operations whose markers it inserts.
pub(crate) type BoundInsert<'a, 'o> = (Query, &'a [&'o Operation]);

/// A prepared query for some markers of one consumer.
pub(crate) struct Reading {
    select: Arc<Select>,
    consumer: String,
    keys: Vec<String>,
}

impl Prepared {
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
        Ok(Self {
            dialect: session.dialect(),
            mapping,
            shape,
            inserts: Mutex::default(),
            selects: Mutex::default(),
            progress: ProgressTexts::new(session.dialect()),
            #[cfg(feature = "mysql")]
            sets: SetPlans::default(),
            #[cfg(feature = "sqlite")]
            described: Described::default(),
        })
    }

    pub(super) const fn mapping(&self) -> &MarkerMapping {
        &self.mapping
    }

    pub(super) const fn shape(&self) -> &TableShape {
        &self.shape
    }

    /// Builds the INSERTs for these markers, in order. Fails if the table would truncate or alter a value.
    pub(crate) fn inserts<'a, 'o>(
        &self,
        operations: &'a [&'o Operation],
    ) -> Result<Vec<BoundInsert<'a, 'o>>, StoreError> {
        let mut ready = Vec::new();
        for group in operations.chunk_by(|left, right| same_columns(&left.comparison, &right.comparison)) {
            let Some(first) = group.first() else { continue };
            let insert = self.insert(&first.comparison)?;
            for operation in group {
                self.check(operation)?;
            }
            for rows in packet::pieces(group, |rest| packet::rows(rest, |operation| weigh(operation))) {
                let statement = query(insert.text.sized(rows.len()));
                let bound =
                    rows.iter().fold(statement, |statement, operation| insert.bind(statement, operation));
                ready.push((bound, rows));
            }
        }
        Ok(ready)
    }

    /// Prepares the query for the markers of `operations`, which must all belong to one consumer.
    pub(crate) fn reading(&self, operations: &[&Operation]) -> Result<Reading, StoreError> {
        let mut columns: Vec<&str> = Vec::new();
        for operation in operations {
            for column in operation.marker_columns() {
                if !columns.contains(&column) {
                    columns.push(column);
                }
            }
            if operation.uses_fingerprint() && !self.shape.has("fingerprint") {
                return Err(self.lacking("fingerprint"));
            }
        }
        Ok(Reading {
            select: self.select(&columns)?,
            consumer: operations.first().map(|operation| operation.consumer.clone()).unwrap_or_default(),
            keys: operations.iter().map(|operation| operation.key.clone()).collect(),
        })
    }

    fn insert(&self, comparison: &Comparison) -> Result<Arc<Insert>, StoreError> {
        let columns = match comparison {
            Comparison::Columns(columns) => columns.iter().map(|compared| compared.column.clone()).collect(),
            Comparison::Fingerprint(_) => vec!["fingerprint".to_owned()],
        };
        let by_fingerprint = matches!(comparison, Comparison::Fingerprint(_));
        cached(&self.inserts, columns, |columns| {
            let identifiers = if by_fingerprint {
                if !self.shape.has("fingerprint") {
                    return Err(self.lacking("fingerprint"));
                }
                vec![self.mapping.names()["fingerprint"].clone()]
            } else {
                self.identifiers(columns)?
            };
            let present = self.shape.present();
            let rendering = self.dialect.rendering().names(self.mapping.names()).present(&present);
            let rendering = rendering.list("comparison", identifiers.iter().collect());
            let event_id = self.shape.column("event_id");
            Ok(Insert {
                text: RowsText::rendered(self.dialect, &rendering, MARKER_INSERT),
                has_event_id: event_id.is_some(),
                no_event_id: event_id.filter(|column| !column.nullable).map(|_| ""),
                has_version: self.shape.has("aggregate_version"),
                has_comparison_version: self.shape.has("comparison_version"),
                fractions: columns.iter().map(|name| self.column(name)?.fraction).collect(),
            })
        })
    }

    fn select(&self, columns: &[&str]) -> Result<Arc<Select>, StoreError> {
        let columns = columns.iter().map(|&column| column.to_owned()).collect();
        cached(&self.selects, columns, |columns| {
            let identifiers = self.identifiers(columns)?;
            let rendering = self.dialect.rendering().names(self.mapping.names());
            let rendering = rendering.list("comparison", identifiers.iter().collect());
            let present = self.shape.present();
            let mut locked = present.clone();
            locked.insert("locked".into());
            let text = |present| {
                ListText::rendered(self.dialect, &rendering.clone().present(present), MARKER_SELECT)
            };
            Ok(Select { text: text(&present), locked: text(&locked), columns: columns.to_vec() })
        })
    }

    fn identifiers(&self, columns: &[String]) -> Result<Vec<Identifier>, StoreError> {
        let identifier = |name: &String| {
            if self.column(name).is_none() {
                return Err(self.lacking(name));
            }
            Identifier::column(name).map_err(|error| StoreError::Schema(error.to_string()))
        };
        columns.iter().map(identifier).collect()
    }

    fn lacking(&self, column: &str) -> StoreError {
        StoreError::Schema(format!(
            "{} has no comparison column {column}: run `consign migrate` to add the columns that the config \
             names, or add it yourself; consign's own columns cannot be used for comparison",
            self.mapping.table()
        ))
    }

    /// Checks that the table would store every value of the operation unchanged.
    fn check(&self, operation: &Operation) -> Result<(), StoreError> {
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

    fn column(&self, name: &str) -> Option<&Column> {
        self.shape.others.get(&name.to_ascii_lowercase())
    }
}

impl Insert {
    fn bind(&self, mut insert: Query, operation: &Operation) -> Query {
        insert = insert.bind(&operation.consumer).bind(&operation.key);
        if self.has_event_id {
            insert = insert.bind(operation.event_id.as_ref().map(EventId::as_str).or(self.no_event_id));
        }
        if self.has_version {
            insert = insert.bind(operation.aggregate_version);
        }
        if self.has_comparison_version {
            insert = insert.bind(operation.comparison_version);
        }
        match &operation.comparison {
            Comparison::Columns(columns) => insert.bind_all(columns.iter().zip(&self.fractions).map(
                // Truncate the fraction here, because MySQL would round it and MariaDB would truncate it.
                |(compared, fraction)| match (&compared.value, fraction) {
                    (Value::Timestamp(instant), Some(digits)) => {
                        Bind::Text(instant.cut(*digits).to_string().into())
                    }
                    (value, _) => value.into(),
                },
            )),
            Comparison::Fingerprint(digest) => insert.bind(digest),
        }
    }
}

impl Reading {
    pub(crate) async fn run(
        &self,
        session: &mut Session<'_>,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        self.select(session, &self.select.text).await
    }

    pub(crate) async fn run_locked(
        &self,
        session: &mut Session<'_>,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        self.select(session, &self.select.locked).await
    }

    async fn select(
        &self,
        session: &mut Session<'_>,
        text: &ListText,
    ) -> Result<Vec<Option<StoredMarker>>, UnitError> {
        let mut found: HashMap<String, StoredMarker> = HashMap::with_capacity(self.keys.len());
        let weigh = |key: &String| packet::weight(1, key.len());
        for keys in packet::pieces(&self.keys, |rest| packet::list(rest, weigh)) {
            let select = query(text.sized(keys.len())).bind(&self.consumer).bind_all(padded(keys));
            for row in select.fetch_all(session).await? {
                let (consumer, key, marker) = self.select.marker(&row)?;
                if consumer != self.consumer || !keys.contains(&key) {
                    return Err(self.collation_error(&consumer, &key));
                }
                found.insert(key, marker);
            }
        }
        Ok(self.keys.iter().map(|key| found.get(key).cloned()).collect())
    }

    /// Returns the error for a collation that treats two different keys as equal, which would lose one of the
    /// operations. It is a data error, so only this message has to wait for the fix.
    fn collation_error(&self, consumer: &str, key: &str) -> UnitError {
        StoreError::Data(format!(
            "the marker table treats key {key:?} of consumer {consumer:?} as equal to a different key of \
             consumer {:?}: give both key columns a binary collation without padding (BINARY in SQLite)",
            self.consumer
        ))
        .into()
    }
}

impl Select {
    fn marker(&self, row: &Row) -> Result<(String, String, StoredMarker), sqlx::Error> {
        let text = |index: usize| row.get::<Option<String>>(index);
        let named = |name: &str| if row.has(name) { row.get::<Option<String>>(name) } else { Ok(None) };
        let version: Option<i64> =
            if row.has("comparison_version") { row.get("comparison_version")? } else { None };
        // The comparison columns come last. Read them by position, because their names are user-defined.
        let first = row.len() - self.columns.len();
        let columns: BTreeMap<String, Option<String>> = self
            .columns
            .iter()
            .enumerate()
            .map(|(index, column)| Ok((column.clone(), text(first + index)?)))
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

fn cached<T>(
    cached: &StatementCache<T>,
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

fn same_columns(left: &Comparison, right: &Comparison) -> bool {
    match (left, right) {
        (Comparison::Fingerprint(_), Comparison::Fingerprint(_)) => true,
        (Comparison::Columns(left), Comparison::Columns(right)) => {
            left.iter().map(|compared| &compared.column).eq(right.iter().map(|compared| &compared.column))
        }
        (Comparison::Fingerprint(_), Comparison::Columns(_))
        | (Comparison::Columns(_), Comparison::Fingerprint(_)) => false,
    }
}

fn weigh(operation: &Operation) -> usize {
    let (values, compared) = match &operation.comparison {
        Comparison::Columns(columns) => {
            (columns.len(), columns.iter().map(|compared| weight_of(&compared.value)).sum())
        }
        Comparison::Fingerprint(digest) => (1, digest.len()),
    };
    let event_id = operation.event_id.as_ref().map_or(0, |id| id.as_str().len());
    // 12 bytes cover the aggregate version (8) and the comparison version (4).
    let content = operation.consumer.len() + operation.key.len() + event_id + 12 + compared;
    packet::weight(STANDARD_COLUMNS_MAX + values, content)
}
