//! `[[outbox]]`: outbox tables, their column mappings and the databases they are in.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::service::assembly::RelayOptions;
use consign_store::SourceTable;
use consign_store::ids::{IdSettings, UuidBytes};
use consign_store::mapping::{Identifier, InvalidStatuses, Statuses};
use consign_store::outbox::ordered::receivers::Receivers;
use consign_store::retention::OnSent;

use crate::checker::{Checker, Named};
use crate::connection::database::Database;
use crate::connection::server::{inherit_from_store, server_url};
use crate::parts::store::servers::login_key;
use crate::raw::{RawOutbox, Word};
use crate::section::store::{DAYS_MAX, StoreConfig, columns, days, sqlite_file};

pub mod each;
pub mod source;
mod time_value;

/// The standard column names of an outbox table, with the optional columns last.
pub const OUTBOX_COLUMNS: [&str; 20] = [
    "event_id",
    "aggregate_id",
    "event_type",
    "payload",
    "status",
    "attempts",
    "available_at",
    "lease_token",
    "locked_until",
    "created_at",
    "aggregate_type",
    "sequence",
    "aggregate_version",
    "destination",
    "route_key",
    "headers",
    "business_key",
    "last_error",
    "last_outcome",
    "sent_at",
];

/// One outbox table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxConfig {
    /// The name used in messages and metrics.
    pub name: String,
    /// The database that holds the table. `None` means the one in `[store]`.
    pub database: Option<Database>,
    /// The table name, optionally qualified with its schema.
    pub table: String,
    /// Maps standard column names to this table's names, where they differ.
    pub columns: BTreeMap<String, String>,
    /// The values stored in the status column.
    pub statuses: Statuses,
    /// How event ids are derived from the table's ids.
    pub ids: IdSettings,
    /// Whether a row is kept or deleted once it is sent.
    pub on_sent: OnSent,
    /// The type of the payload column that `migrate` creates. With `None`, it is text where the JSON type would
    /// change payloads.
    pub payload_type: Option<PayloadType>,
    /// Events with a larger payload are marked DEAD without reading the payload.
    pub payload_bytes_max: Option<u64>,
    /// How long sent rows are kept. `None` keeps them forever.
    pub retention: Option<Duration>,
    /// The table of `[outbox.source]` or `[outbox.append_only]`. Its failed events go to `table`, which is then its
    /// retry table.
    pub source: Option<SourceTable>,
    /// Which events of an aggregate wait for each other. It follows from the routes and the mode.
    pub receivers: Receivers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadType {
    Json,
    Text,
}

impl OutboxConfig {
    /// Returns the source table if its sent rows are deleted, so that no command can see them.
    pub fn deleting_source(&self) -> Option<&SourceTable> {
        self.source.as_ref().filter(|table| !table.keeps_rows())
    }

    /// Returns the outbox with the longest `id_prefix` that matches `event_id`, so users need not name the
    /// outbox.
    pub fn named_by<'a>(outboxes: &'a [Self], event_id: &str) -> Option<&'a Self> {
        let prefix = |outbox: &Self| {
            outbox.ids.prefix.as_ref().filter(|prefix| event_id.starts_with(*prefix)).map_or(0, String::len)
        };
        outboxes.iter().filter(|outbox| prefix(outbox) > 0).max_by_key(|outbox| prefix(outbox))
    }
}

/// Validates `[[outbox]]`, after [`each::expand`].
pub fn outboxes(
    checker: &mut Checker<'_>,
    raw: Vec<RawOutbox>,
    store: Option<&StoreConfig>,
) -> Vec<OutboxConfig> {
    let keys: Vec<String> = (0..raw.len()).map(|index| checker.outbox_key(index)).collect();
    let outboxes: Vec<OutboxConfig> =
        raw.into_iter().zip(&keys).map(|(raw, key)| outbox(checker, key, raw, store)).collect();

    let tables: Vec<_> = outboxes.iter().map(|outbox| Identifier::table(&outbox.table)).collect();
    for (index, (outbox, key)) in outboxes.iter().zip(&keys).enumerate() {
        checker.name(&format!("{key}.name"), &outbox.name);
        checker.identifier(&format!("{key}.table"), &outbox.table, Named::Table);
        columns(checker, key, &outbox.columns, &OUTBOX_COLUMNS);
        let same =
            |other: usize| tables[other] == tables[index] && outboxes[other].database == outbox.database;
        if (0..index).any(same) {
            let table = &outbox.table;
            checker.reject(
                &format!("{key}.table"),
                format!(
                    "table {table:?} is used by two outboxes: give each outbox its own table or its own url"
                ),
            );
        }
    }

    if let Some(store) = store {
        check_distinct_tables(checker, &outboxes, store);
    }
    let names: Vec<&str> = outboxes.iter().map(|outbox| outbox.name.as_str()).collect();
    checker.unique(&names, |index| format!("{}.name", keys[index]));
    check_distinct_prefixes(checker, &outboxes);
    outboxes
}

fn outbox(checker: &mut Checker<'_>, key: &str, raw: RawOutbox, store: Option<&StoreConfig>) -> OutboxConfig {
    let ids = ids(checker, key, raw.id_prefix, &raw.id_bytes);
    let words = [("keep", OnSent::Keep), ("delete", OnSent::Delete)];
    let on_sent = checker.choice(&format!("{key}.on_sent"), &raw.on_sent, &words).unwrap_or_default();
    let types = [("json", PayloadType::Json), ("text", PayloadType::Text)];
    let payload_type =
        raw.payload_type.and_then(|word| checker.choice(&format!("{key}.payload_type"), &word, &types));
    let retention_days =
        raw.retention_days.map(|days| checker.within(&format!("{key}.retention_days"), days, 0..=DAYS_MAX));
    let payload_bytes_max = raw.payload_bytes_max.map(|bytes| {
        checker.within(&format!("{key}.payload_bytes_max"), bytes, RelayOptions::PAYLOAD_LIMIT_MIN..=1 << 30)
    });
    let source_table = source::read_table(checker, key, raw.source, raw.append_only, &ids);
    OutboxConfig {
        source: source_table,
        receivers: Receivers::default(),
        name: raw.name,
        database: database(checker, key, raw.url, raw.password_file, raw.aws_iam_region, store),
        table: raw.table,
        columns: raw.columns,
        statuses: status_words(checker, key, &raw.statuses),
        ids,
        on_sent,
        payload_type,
        payload_bytes_max,
        retention: retention_days.map(days),
    }
}

fn status_words(checker: &mut Checker<'_>, key: &str, statuses: &BTreeMap<String, Word>) -> Statuses {
    let pairs = statuses.iter().map(|(status, Word(word))| (status.as_str(), word.as_str()));
    Statuses::new(pairs).unwrap_or_else(|InvalidStatuses(invalid)| {
        for invalid in invalid {
            checker.reject(&format!("{key}.statuses.{}", invalid.status()), invalid);
        }
        Statuses::default()
    })
}

fn ids(checker: &mut Checker<'_>, key: &str, prefix: Option<String>, bytes: &str) -> IdSettings {
    const PREFIX_MAX: usize = 64;
    let orders = UuidBytes::ALL.map(|order| (order.word(), order));
    let bytes = checker.choice(&format!("{key}.id_bytes"), bytes, &orders).unwrap_or_default();
    if let Some(prefix) = &prefix {
        let usable = prefix.len() <= PREFIX_MAX && prefix.bytes().all(|byte| byte.is_ascii_graphic());
        // With a trailing digit, prefix "a1" and id 23 would collide with prefix "a12" and id 3.
        if !usable || prefix.ends_with(|last: char| last.is_ascii_digit()) {
            checker.reject(
                &format!("{key}.id_prefix"),
                format!(
                    "{prefix:?} is not a valid id prefix: use at most {PREFIX_MAX} printable ASCII \
                     characters without spaces, not ending in a digit, such as \"orders-\""
                ),
            );
        }
    }
    IdSettings { prefix, bytes }
}

/// Rejects outboxes whose URLs differ, but lead to one table. Their relays would publish each other's events.
fn check_distinct_tables(checker: &mut Checker<'_>, outboxes: &[OutboxConfig], store: &StoreConfig) {
    let mut owners = BTreeMap::new();
    for (index, outbox) in outboxes.iter().enumerate() {
        let Some(place) = table_address(outbox, store) else { continue };
        let other = *owners.entry(place).or_insert(outbox);
        // The caller has rejected a shared table under equal URLs.
        if other.database == outbox.database {
            continue;
        }
        let key = format!("{}.table", checker.outbox_key(index));
        let text = format!(
            "outboxes {:?} and {:?} have different URLs, but the same table: give each outbox its own table",
            other.name, outbox.name
        );
        checker.reject(&key, text);
    }
}

/// Returns the server, database, schema and name of an outbox's table, as far as the config shows them.
fn table_address(outbox: &OutboxConfig, store: &StoreConfig) -> Option<[String; 4]> {
    let database = outbox.database.as_ref().unwrap_or(&store.database);
    let url = database.server_url()?;
    let table = Identifier::table(&outbox.table).ok()?;
    let server = login_key(database)?.server.replace("localhost:", "127.0.0.1:");
    let (name, schema) = if url.is_postgres() {
        // Each role can have its own search path.
        let default = format!("{:?}", (&url.user, &url.query));
        (url.path.as_deref(), table.schema().map_or(default, str::to_owned))
    } else {
        // On MySQL, a qualified name overrides the URL's database.
        (table.schema().or(url.path.as_deref()), String::new())
    };
    Some([server, name?.into(), schema, table.local().into()])
}

/// Rejects two outboxes with the same `id_prefix`, whose event ids could collide.
fn check_distinct_prefixes(checker: &mut Checker<'_>, outboxes: &[OutboxConfig]) {
    for (index, outbox) in outboxes.iter().enumerate() {
        // An empty prefix declares that the ids are unique without one.
        let has_prefix = outbox.ids.prefix.as_ref().is_some_and(|prefix| !prefix.is_empty());
        let same = |other: &&OutboxConfig| has_prefix && other.ids.prefix == outbox.ids.prefix;
        if let Some(other) = outboxes[..index].iter().find(same) {
            let prefix = outbox.ids.prefix.as_deref().unwrap_or_default();
            let other = &other.name;
            checker.reject(
                &format!("{}.id_prefix", checker.outbox_key(index)),
                format!(
                    "outbox {other:?} also uses the prefix {prefix:?}, so event ids could collide: give \
                     each outbox its own prefix"
                ),
            );
        }
    }
}

/// Validates an outbox's own `url`. It must use the same engine as `[store]` and inherits its time zone and
/// TLS.
fn database(
    checker: &mut Checker<'_>,
    key: &str,
    url: Option<String>,
    password_file: Option<String>,
    aws_iam_region: Option<String>,
    store: Option<&StoreConfig>,
) -> Option<Database> {
    let Some(url) = url else {
        for (name, value) in [("password_file", password_file), ("aws_iam_region", aws_iam_region)] {
            if value.is_some() {
                let text = "applies only to an outbox with its own url: add url or remove this key";
                checker.reject(&format!("{key}.{name}"), text);
            }
        }
        return None;
    };

    let home = &store?.database;
    let database = match (home, checker.sqlite_path(&url)) {
        (Database::Sqlite { .. }, Some(path)) => {
            if aws_iam_region.is_some() {
                checker.reject(&format!("{key}.aws_iam_region"), "does not apply to sqlite: remove it");
            }
            Some(sqlite_file(checker, &format!("{key}.url"), &path)?)
        }
        (Database::Server { url: home, time_zone }, None) => {
            let mut url = server_url(checker, key, &url, password_file, &store?.tls)?;
            inherit_from_store(&mut url, home);
            if let Some(region) = aws_iam_region {
                crate::connection::iam::log_in_to_rds(checker, key, &mut url, &store?.tls, region);
            }
            (url.is_postgres() == home.is_postgres())
                .then(|| Database::Server { url, time_zone: time_zone.clone() })
        }
        (Database::Sqlite { .. }, None) | (Database::Server { .. }, Some(_)) => None,
    };

    let Some(database) = database else {
        let text = "must use the same database engine as store.url: run a separate process for each engine";
        checker.reject(&format!("{key}.url"), text);
        return None;
    };
    // A URL that equals the one in `[store]` is not a separate database.
    (database != *home).then_some(database)
}
