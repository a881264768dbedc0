//! `[outbox.append_only]`: a table without a status column, whose failed events move to the outbox's own table.

use consign_store::AppendOnlyTable;
use consign_store::ids::IdSettings;
use consign_store::mapping::Identifier;

use crate::checker::{Checker, Named};
use crate::raw::RawAppendOnly;
use crate::{Database, OutboxConfig, StoreConfig};

const COLUMNS: [&str; 7] =
    ["event_id", "aggregate_type", "aggregate_id", "event_type", "payload", "created_at", "headers"];
const HEADER_COLUMNS_MAX: usize = 32;
const HEADER_NAME_BYTES_MAX: usize = 128;

pub fn table(
    checker: &mut Checker<'_>,
    key: &str,
    raw: RawAppendOnly,
    ids: &IdSettings,
) -> Option<AppendOnlyTable> {
    checker.identifier(&format!("{key}.table"), &raw.table, Named::Table);
    let mut table = AppendOnlyTable::new(Identifier::table(&raw.table).ok()?);
    table.ids = ids.clone();
    for (standard, name) in &raw.columns {
        let key = format!("{key}.columns.{standard}");
        checker.identifier(&key, name, Named::Column);
        let Ok(name) = Identifier::column(name) else { continue };
        match standard.as_str() {
            "event_id" => table.event_id = name,
            "aggregate_type" => table.aggregate_type = name,
            "aggregate_id" => table.aggregate_id = name,
            "event_type" => table.event_type = name,
            "payload" => table.payload = name,
            "created_at" => table.created_at = Some(name),
            "headers" => table.headers = Some(name),
            other => _ = checker.known(&key, other, &COLUMNS, &format!("use one of {}", COLUMNS.join(", "))),
        }
    }
    let key = format!("{key}.header_columns");
    if raw.header_columns.len() > HEADER_COLUMNS_MAX {
        checker.reject(&key, format!("has too many entries: list at most {HEADER_COLUMNS_MAX} columns"));
    }
    for (header, name) in raw.header_columns {
        let is_plain = header.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        if !is_plain || !(1..=HEADER_NAME_BYTES_MAX).contains(&header.len()) {
            let rule = format!("use 1 to {HEADER_NAME_BYTES_MAX} letters, digits, _, - and .");
            checker.reject(&key, format!("{header:?} is not a valid header name: {rule}"));
        }
        checker.identifier(&format!("{key}.{header}"), &name, Named::Column);
        table.header_columns.extend(Identifier::column(&name).ok().map(|name| (header, name)));
    }
    Some(table)
}

/// Rejects an append-only table in SQLite, in ordered mode, or in another role as well.
pub fn check(checker: &mut Checker<'_>, outboxes: &[OutboxConfig], store: Option<&StoreConfig>, mode: &str) {
    for (index, outbox) in outboxes.iter().enumerate() {
        let Some(AppendOnlyTable { table, .. }) = &outbox.append_only else { continue };
        let key = format!("outbox[{index}].append_only");
        if store.is_some_and(|store| matches!(store.database, Database::Sqlite { .. })) {
            checker
                .reject(&key, "requires a database server: with SQLite, insert events into the outbox table");
        }
        if mode == "ordered" {
            let text = format!(
                "an append-only table keeps no order: remove this key. For order, then install the trigger that \
                 `consign migrate --print --copy-trigger` prints, remove {key}, and set this key again"
            );
            checker.reject("relay.mode", text);
        }
        let is_taken = |(at, other): (usize, &OutboxConfig)| {
            other.database == outbox.database
                && (Identifier::table(&other.table).as_ref() == Ok(table)
                    || at < index && other.append_only.as_ref().is_some_and(|other| other.table == *table))
        };
        if outboxes.iter().enumerate().any(is_taken) {
            let text = format!(
                "table {table} is already used by an outbox: name it only here, and give [[outbox]] another \
                 table for the events that fail, such as outbox_event"
            );
            checker.reject(&format!("{key}.table"), text);
        }
    }
}
