//! The names of an append-only table, the statements for its actual columns, and the events in its rows.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use consign_core::event::{Event, REPEAT};
use consign_core::finding::Finding;
use consign_core::json::Json;
use consign_core::ports::StoreError;

use crate::driver::dialect::Dialect;
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::row::StoredRow;
use crate::outbox::settling::count;
use crate::sql::{self, File};
use crate::statement::padded;
use crate::statement::text::{Text, enabled_flags};
use crate::table::ids::{IdKind, IdSettings, Ids};
use crate::table::introspection::{Column, ColumnKind, TableShape, catalog};
use crate::table::mapping::{Identifier, Names, OutboxMapping};

/// The length at which `@intake_text` cuts a value.
const TEXT_CUT: usize = 65_536;
const KEEP_DEBEZIUM_IDS: &str =
    "to replace Debezium, set id_prefix = \"\", which keeps its id header; otherwise ";
/// Maximum number of rows that one statement lists.
pub(super) const ROWS_MAX: usize = 512;

/// An outbox table without a status column, such as Debezium's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AppendOnlyTable {
    pub table: Identifier,
    /// The primary key: a UUID, text or an integer.
    pub event_id: Identifier,
    pub aggregate_type: Identifier,
    pub aggregate_id: Identifier,
    pub event_type: Identifier,
    pub payload: Identifier,
    /// Without this column, an event's age counts from when the relay reads it.
    pub created_at: Option<Identifier>,
    /// A column with a JSON object of headers.
    pub headers: Option<Identifier>,
    /// Header names, each with the column that is read as its text. NULL gives no header.
    pub header_columns: Vec<(String, Identifier)>,
    /// The prefix of event ids, and the byte order of binary UUIDs.
    pub ids: IdSettings,
}

impl AppendOnlyTable {
    /// Describes `table` with Debezium's column names.
    pub fn new(table: Identifier) -> Self {
        let column = |name| Identifier::column(name).expect("the constant is a valid column name");
        Self {
            table,
            event_id: column("id"),
            aggregate_type: column("aggregatetype"),
            aggregate_id: column("aggregateid"),
            event_type: column("type"),
            payload: column("payload"),
            created_at: None,
            headers: None,
            header_columns: Vec::new(),
            ids: IdSettings::default(),
        }
    }
}

/// What is needed to remove a row after it was read.
#[derive(Clone, Debug, Default)]
pub(super) struct Key {
    pub(super) id: String,
    /// 0 for a UUID; see `@intake_checksum`.
    pub(super) checksum: i64,
    /// How often the row was passed by.
    pub(super) tries: i64,
    /// The size of the event in memory.
    pub(super) bytes: usize,
}

pub(super) struct Found {
    pub(super) key: Key,
    /// The event, or why the row cannot be read.
    pub(super) event: Result<Event, String>,
    pub(super) age: Duration,
    /// Whether the payload was only measured, and is still to be read.
    pub(super) is_partial: bool,
}

/// An introspected append-only table.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) dialect: Dialect,
    /// The server's name for the table, under which consign's own tables record it.
    pub(super) name: String,
    table: AppendOnlyTable,
    /// The columns that are read as text, in the order of the result.
    columns: Vec<Identifier>,
    names: Names,
    present: BTreeSet<String>,
    ids: Ids,
    payload_bytes_max: u64,
    texts: Mutex<HashMap<(&'static str, Vec<String>), Text>>,
}

impl Layout {
    pub(super) async fn read(
        session: &mut Session<'_>,
        table: AppendOnlyTable,
        payload_bytes_max: u64,
    ) -> Result<Self, UnitError> {
        let dialect = session.dialect();
        let name = &table.table;
        let unfit = |problem: &str| StoreError::Schema(format!("the append-only table {name} {problem}"));
        if dialect.locks_all {
            return Err(unfit("needs a database server: use an ordinary outbox table in a file").into());
        }
        let actual = session.columns(name).await?;
        if actual.is_empty() {
            return Err(unfit("does not exist: create it, or correct its name in the config").into());
        }
        let find = |wanted: &Identifier| {
            catalog::check_names(dialect, name, &[wanted], &actual)?;
            let named = |column: &&Column| column.name.eq_ignore_ascii_case(wanted.as_str());
            let missing = || unfit(&format!("has no column {wanted}: name the right column in the config"));
            actual.iter().find(named).cloned().ok_or_else(missing)
        };
        let columns = [&table.aggregate_type, &table.aggregate_id, &table.event_type].into_iter();
        let headers = table.header_columns.iter().map(|(_, column)| column).chain(&table.headers);
        let columns: Vec<Identifier> = columns.chain(headers).cloned().collect();
        columns.iter().try_for_each(|column| find(column).map(drop))?;
        let mut names = Names::from([("append_only_table", name.clone())]);
        let mut shape = TableShape::default();
        let created_at = table.created_at.iter().map(|column| ("created_at", column));
        for (standard, wanted) in
            created_at.chain([("event_id", &table.event_id), ("payload", &table.payload)])
        {
            let column = find(wanted)?;
            let needed = match (standard, column.kind) {
                ("payload", ColumnKind::Json | ColumnKind::Text | ColumnKind::Bytes)
                | ("created_at", ColumnKind::DateTime)
                | ("event_id", _) => None,
                ("payload", _) => Some("JSON, text or bytes"),
                _ => Some("a timestamp"),
            };
            if let Some(needed) = needed {
                let has = &column.declared;
                return Err(
                    unfit(&format!("has {wanted} of type {has}, but {standard} must be {needed}")).into()
                );
            }
            names.insert(standard, wanted.clone());
            shape.columns.insert(standard.into(), column);
        }
        let id = &shape.columns["event_id"];
        let key = session.indexes(name).await?.into_iter().filter(|index| {
            let is_whole = !index.partial && index.parts.iter().all(|part| part.characters == 0);
            !id.nullable && index.unique && is_whole && index.columns() == [id.name.to_ascii_lowercase()]
        });
        let Some(key) = key.min_by_key(|index| index.name != "PRIMARY") else {
            return Err(
                unfit(&format!("has no key on {} alone: make that column its primary key", id.name)).into()
            );
        };
        let own = [("id_character_set", id.character_set.clone()), ("id_collation", id.collation.clone())];
        for (standard, actual) in own.into_iter().chain([("key_index", Some(key.name))]) {
            // A name that cannot be quoted is reported by the statement that needs it, if there is one.
            if let Some(Ok(actual)) = actual.map(|actual| Identifier::table(&format!("`{actual}`"))) {
                names.insert(standard, actual);
            }
        }
        let mapping = OutboxMapping::new(name.clone()).with_ids(table.ids.clone());
        let (ids, _) = crate::findings::ids::read(dialect, &mapping, &shape).map_err(
            |Finding { code, subject, text, fix, .. }| {
                let keeps_ids = if code == "outbox-id-prefix" { KEEP_DEBEZIUM_IDS } else { "" };
                StoreError::Schema(format!("{subject} {text}: {keeps_ids}{fix}"))
            },
        )?;
        let present =
            shape.present().into_iter().chain(enabled_flags([("receipts", dialect.receipts)])).collect();
        let name = catalog::server_name(session, name).await?.to_string();
        Ok(Self {
            dialect,
            name,
            table,
            columns,
            names,
            present,
            ids,
            payload_bytes_max,
            texts: Mutex::default(),
        })
    }

    /// Begins a statement with these template flags.
    pub(super) fn query(&self, file: File, words: &[(&str, bool)]) -> Query {
        let mut texts = self.texts.lock().unwrap_or_else(PoisonError::into_inner);
        let text = texts.entry((file.0, enabled_flags(words.iter().copied()).collect())).or_insert_with_key(
            |(_, words)| {
                let present = self.present.iter().chain(words).cloned().collect();
                let rendering = self.dialect.rendering().names(&self.names).present(&present);
                Text::rendered(self.dialect, &rendering.list("column", self.columns.iter().collect()), file)
            },
        );
        query(text).set("outbox", &self.name)
    }

    /// Pads a list that is not empty, so that its statement runs once and has few prepared forms.
    pub(super) fn pad_list<'i, T>(&self, items: &'i [T]) -> impl Iterator<Item = &'i T> + use<'i, T> {
        padded(items).take(if self.dialect.arrays { items.len() } else { usize::MAX })
    }

    /// Begins a statement on 1 to [`ROWS_MAX`] rows.
    pub(super) fn list_query(&self, file: File, rows: &[Key], word: (&str, bool)) -> Query {
        self.query(file, &[("listed", true), word])
            .cases("ids", self.pad_list(rows).map(|row| self.bind(&row.id)))
    }

    /// Begins the DELETE of some rows, which gets them as arrays or else as JSON.
    pub(super) fn delete(&self, rows: &[Key], fenced: bool) -> Query {
        let checked = rows.iter().any(|row| row.checksum != 0);
        let delete = self.query(sql::INTAKE_DELETE, &[("checked", checked), ("fenced", fenced)]);
        if self.dialect.arrays {
            let delete = delete.list("ids", rows.iter().map(|row| self.bind(&row.id)));
            return delete.list("checksums", rows.iter().map(|row| row.checksum));
        }
        let pair = |row: &Key| {
            Some(Json::Array([self.row_key(&row.id)?, row.checksum.to_string()].map(Json::Text).into()))
        };
        delete.set("rows", Json::Array(rows.iter().filter_map(pair).collect()).canonical())
    }

    /// Reads rows with their payloads. Leaves out those that are gone or have another checksum.
    pub(super) async fn fetch(
        &self,
        session: &mut Session<'_>,
        rows: &[Key],
    ) -> Result<Vec<Found>, UnitError> {
        self.fetch_up_to(session, rows, self.payload_bytes_max.min(i32::MAX as u64)).await
    }

    /// Like [`Self::fetch`], but only measures the payloads that are larger than `bytes_max`.
    pub(super) async fn fetch_up_to(
        &self,
        session: &mut Session<'_>,
        rows: &[Key],
        bytes_max: u64,
    ) -> Result<Vec<Found>, UnitError> {
        let mut found = Vec::new();
        for rows in rows.chunks(ROWS_MAX) {
            let take = &mut |row| {
                let read = self.decode_row(&row)?;
                let key = rows.iter().find(|key| key.id == read.key.id && key.checksum == read.key.checksum);
                found.extend(key.map(|key| Found { key: key.clone(), ..read }));
                Ok(())
            };
            let select = self.list_query(sql::INTAKE_READ, rows, ("passing", false));
            select.set("bytes_max", bytes_max).each(session, take).await?;
        }
        Ok(found)
    }

    pub(super) fn bind<'i>(&self, id: &'i str) -> Bind<'i> {
        match (self.ids.bind(id), self.ids.kind()) {
            (Bind::Null, IdKind::Bytes(_)) => hex::decode(id).ok().into(),
            (bound, _) => bound,
        }
    }

    /// Returns the value of `@row_key` for an event id.
    pub(super) fn row_key(&self, id: &str) -> Option<String> {
        match self.bind(id) {
            Bind::Text(text) => Some(text.chars().take(255).collect()),
            Bind::Integer(number) => Some(number.to_string()),
            Bind::Bytes(bytes) => Some(hex::encode(bytes)),
            _ => None,
        }
    }

    /// Returns the row's event id. Bytes that are no UUID become hexadecimal digits.
    pub(super) fn id(&self, row: &Row) -> Result<String, sqlx::Error> {
        if let IdKind::Bytes(_) = self.ids.kind() {
            return self
                .ids
                .find(row, "event_id")?
                .map_or_else(|| row.get::<Vec<u8>>("event_id").map(hex::encode), Ok);
        }
        let text: String = row.get("event_id")?;
        let number = text.parse::<i128>().ok().filter(|_| matches!(self.ids.kind(), IdKind::Number { .. }));
        Ok([self.ids.prefix(), &number.map_or(text, |number| number.to_string())].concat())
    }

    /// Decodes a row of `intake_read.sql`.
    pub(super) fn decode_row(&self, row: &Row) -> Result<Found, sqlx::Error> {
        let optional = |column| if row.has(column) { row.get::<Option<i64>>(column) } else { Ok(None) };
        let id = self.id(row)?;
        let payload = row.get::<Option<Vec<u8>>>("payload")?;
        let measured = row.get::<Option<i64>>("payload_bytes")?.map(count);
        let size = measured.or(payload.as_ref().map(|bytes| bytes.len() as u64)).unwrap_or(0);
        let texts = (0..self.columns.len()).map(|place| row.get(place)).collect::<Result<_, _>>()?;
        let stored = if size > self.payload_bytes_max {
            StoredRow::too_long(id.clone(), size, self.payload_bytes_max)
        } else {
            let payload = payload.map(Into::into);
            let created_at_micros = optional("created_at_micros")?;
            StoredRow { event_id: id.clone(), payload, created_at_micros, ..StoredRow::default() }
        };
        let event = self.event(stored, texts);
        let unread = measured.map_or(0, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX / 2));
        let bytes = event.as_ref().map_or(0, |event| event.weight() + unread);
        Ok(Found {
            key: Key { id, checksum: row.get("checksum")?, tries: optional("tries")?.unwrap_or(0), bytes },
            age: Duration::from_micros(optional("age_micros")?.map_or(0, count)),
            is_partial: measured.is_some() && event.is_ok(),
            event,
        })
    }

    fn event(&self, mut stored: StoredRow, mut texts: Vec<Option<Vec<u8>>>) -> Result<Event, String> {
        stored.unread.take().map_or(Ok(()), Err)?;
        if self.ids.key(&stored.event_id).is_none() {
            return Err(format!("the id is not {}: correct it", self.ids.kind().describe_type()));
        }
        if let Some(place) =
            texts.iter().position(|text| text.as_ref().is_some_and(|text| text.len() >= TEXT_CUT))
        {
            return Err(format!("{} has {TEXT_CUT} bytes or more: shorten it", self.columns[place]));
        }
        stored.headers = self.table.headers.as_ref().and_then(|_| texts.pop()?);
        let mut texts = texts.into_iter();
        [stored.aggregate_type, stored.aggregate_id, stored.event_type] = [(); 3].map(|()| texts.next()?);
        let mut event = stored.event()?;
        for ((name, column), text) in self.table.header_columns.iter().zip(texts) {
            let Some(text) = text.filter(|_| name != REPEAT) else { continue };
            let text = String::from_utf8(text).map_err(|_| format!("{column} is not UTF-8: correct it"))?;
            event.headers.retain(|(other, _)| other != name);
            event.headers.push((name.clone(), text));
        }
        Ok(event)
    }
}
