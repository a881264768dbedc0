//! The SQL dialects in which `consign preview --compare` suggests expressions for a source table's messages.
//! `suggestion` and `inference` decide what to build. The methods here take pieces of SQL and return SQL, and run
//! none.

use consign_config::Database;
use consign_store::introspection::{Column, ColumnKind};

/// The reserved words that are likely as names of an outbox's columns.
const RESERVED: &str =
    "desc end from group index key keys offset order partition schema table to user values";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    MySql,
    Postgres,
    Sqlite,
}

/// Quotes text as an SQL string. Returns `None` if its escapes would depend on the server's settings.
pub fn literal(text: &str) -> Option<String> {
    let is_plain = !text.contains(|next: char| next == '\\' || next.is_control());
    is_plain.then(|| format!("'{}'", text.replace('\'', "''")))
}

impl Spelling {
    pub fn of(database: &Database) -> Self {
        match database {
            Database::Sqlite { .. } => Self::Sqlite,
            Database::Server { url, .. } if url.is_postgres() => Self::Postgres,
            Database::Server { .. } => Self::MySql,
        }
    }

    /// Quotes a validated name only if it needs that.
    pub fn name(self, name: &str) -> String {
        let is_reserved = RESERVED.split(' ').any(|word| word.eq_ignore_ascii_case(name));
        match self {
            Self::Postgres if is_reserved || name.contains(char::is_uppercase) => format!("\"{name}\""),
            Self::MySql | Self::Sqlite if is_reserved => format!("`{name}`"),
            _ => name.into(),
        }
    }

    /// Returns an expression for each form in which applications usually put such a column into a message. For
    /// example, a time may be ISO 8601 text of some precision, or Unix milliseconds. The caller tries them all.
    pub fn forms(self, column: &Column, is_payload: bool) -> Vec<String> {
        let name = self.name(&column.name);
        let is_uuid = column.declared.ends_with("binary(16)");
        match (column.kind, self) {
            (ColumnKind::Bytes, Self::Postgres) if is_payload => {
                vec![format!("convert_from({name}, 'UTF8')")]
            }
            (ColumnKind::Bytes, _) if is_payload => vec![self.text(&name)],
            (ColumnKind::Bytes, Self::MySql) if is_uuid => {
                // Format the 32 hex digits as 8-4-4-4-12.
                let add_hyphen = |hex, place| format!("INSERT({hex}, {place}, 0, '-')");
                vec![[9, 14, 19, 24].into_iter().fold(format!("LOWER(HEX({name}))"), add_hyphen)]
            }
            (ColumnKind::Bytes, _) => Vec::new(),
            (ColumnKind::DateTime, Self::Postgres) => {
                let in_utc = |fraction| {
                    let time = format!("CAST({name} AS TIMESTAMPTZ) AT TIME ZONE 'UTC'");
                    format!("to_char({time}, 'YYYY-MM-DD\"T\"HH24:MI:SS{fraction}\"Z\"')")
                };
                let millis = format!("floor(extract(epoch FROM CAST({name} AS TIMESTAMPTZ)) * 1000)");
                vec![in_utc(""), in_utc(".MS"), in_utc(".US"), millis, name]
            }
            (ColumnKind::DateTime, Self::MySql) => {
                let patterns = [" %T", "T%T", "T%T.%f", "T%TZ", "T%T.%fZ"];
                let mut forms =
                    patterns.map(|time| format!("DATE_FORMAT({name}, '%Y-%m-%d{time}')")).to_vec();
                forms.push(format!("CONCAT(LEFT(DATE_FORMAT({name}, '%Y-%m-%dT%T.%f'), 23), 'Z')"));
                forms.push(format!("FLOOR(UNIX_TIMESTAMP({name}) * 1000)"));
                forms
            }
            _ => vec![name],
        }
    }

    pub fn text(self, value: &str) -> String {
        format!("CAST({value} AS {})", if self == Self::MySql { "CHAR" } else { "TEXT" })
    }

    /// Parses text as JSON. MariaDB has no cast to JSON.
    pub fn json(self, text: &str) -> String {
        match self {
            Self::MySql => format!("JSON_EXTRACT({text}, '$')"),
            Self::Postgres => format!("CAST({text} AS JSON)"),
            Self::Sqlite => format!("json({text})"),
        }
    }

    /// Reads a field whose name needs no quotes, as text or else as JSON.
    pub fn field(self, json: &str, name: &str, is_text: bool) -> String {
        match (self, is_text) {
            (Self::MySql, true) => format!("JSON_UNQUOTE(JSON_EXTRACT({json}, '$.{name}'))"),
            (Self::MySql, false) => format!("JSON_EXTRACT({json}, '$.{name}')"),
            (Self::Postgres | Self::Sqlite, true) => format!("({json} ->> '{name}')"),
            (Self::Postgres | Self::Sqlite, false) => format!("({json} -> '{name}')"),
        }
    }

    pub fn concat(self, left: &str, right: &str) -> String {
        if self == Self::MySql { format!("CONCAT({left}, {right})") } else { format!("{left} || {right}") }
    }

    pub fn array(self, items: &[String]) -> String {
        format!("{}array({})", self.constructor_prefix(), items.join(", "))
    }

    /// In `items`, names and values alternate.
    pub fn object(self, items: &[String]) -> String {
        format!("{}object({})", self.constructor_prefix(), items.join(", "))
    }

    /// Adds the fields of one JSON object to another.
    pub fn merge(self, object: &str, added: &str) -> String {
        match self {
            Self::MySql => format!("JSON_MERGE_PATCH({object}, {added})"),
            Self::Postgres => format!("CAST({object} AS JSONB) || CAST({added} AS JSONB)"),
            Self::Sqlite => format!("json_patch({object}, {added})"),
        }
    }

    fn constructor_prefix(self) -> &'static str {
        if self == Self::Postgres { "json_build_" } else { "json_" }
    }
}
