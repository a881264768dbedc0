//! Finds the outbox table, maps its columns, and writes `[[outbox]]`.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::{Context, ensure};
use consign_core::finding::Finding;
use consign_store::Database;
use consign_store::ids::IdSettings;
use consign_store::introspection::{Column, ColumnKind};
use consign_store::mapping::{Identifier, OUTBOX_OPTIONAL, OUTBOX_REQUIRED, OutboxMapping};

use super::draft::{Draft, Usage, usage};
use super::{Arguments, statuses};

/// Other common names of the standard columns, in lower case and without underscores.
const SYNONYMS: [(&str, &str); 12] = [
    ("event_id", "id uuid messageid outboxid eventuuid"),
    ("event_type", "type messagetype eventname name topic"),
    ("payload", "body data content message eventdata eventpayload messagebody"),
    ("aggregate_id", "entityid"),
    ("aggregate_type", "entitytype"),
    ("status", "state"),
    ("attempts", "retries retrycount attemptcount"),
    ("available_at", "nextattemptat nextretryat scheduledat"),
    ("created_at", "occurredat occurredon occurredonutc createdon createddate creationtime"),
    ("sent_at", "publishedat processedat processedon processedonutc"),
    ("last_error", "error errormessage"),
    ("route_key", "routingkey"),
];

/// The columns with the application's own data, which a migration cannot add.
const CONTENT: [&str; 3] = ["event_id", "event_type", "payload"];

/// Writes the section, and returns the table's errors that a migration does not fix.
pub async fn section(
    draft: &mut Draft,
    arguments: &Arguments,
    place: &consign_config::Database,
    database: Option<&Database>,
    name: &str,
) -> anyhow::Result<Vec<Finding>> {
    let names = if let Some(database) = database { database.table_names().await? } else { Vec::new() };
    let table = choose(draft, arguments, &names)?;
    let columns =
        if let Some(database) = database { database.table_columns(table.clone()).await? } else { Vec::new() };
    let Some(database) = database.filter(|_| !columns.is_empty()) else {
        ensure!(
            arguments.column.is_empty() && arguments.status.is_empty(),
            Usage(format!(
                "the table {table} does not exist, so --column and --status do not apply: correct --table"
            ))
        );
        draft.notes.push(format!("{table} does not exist yet: `consign migrate` creates it."));
        draft.add(
            "\n# Your service inserts events into this table. `consign migrate` creates it.\n[[outbox]]",
        );
        draft.set("table", table.as_str());
        if matches!(place, consign_config::Database::MySql { url, .. } if !url.is_postgres()) {
            draft.add(
                "payload_type = \"text\"    # MySQL's JSON type would reorder keys and round large numbers",
            );
        }
        return Ok(Vec::new());
    };
    if matches!(place, consign_config::Database::MySql { .. })
        && arguments.column.is_empty()
        && write_debezium_table(draft, arguments, &table, &columns)
    {
        draft.debezium = Some(columns.into_iter().map(|(column, _)| column).collect());
        return Ok(Vec::new());
    }
    let mapped = map_columns(draft, arguments, &table, &columns)?;
    let mut mapping = OutboxMapping::new(table.clone());
    for (standard, actual) in &mapped {
        mapping = mapping.with_column(standard, Identifier::column(actual).map_err(usage)?).map_err(usage)?;
    }
    let column =
        |standard| columns.iter().map(|it| &it.0).find(|it| it.name == mapping.names()[standard].as_str());
    draft
        .add("\n# Your existing table. `consign migrate` adds the columns that the relay needs.\n[[outbox]]");
    draft.set("table", table.as_str());
    for (standard, actual) in mapped.iter().filter(|(standard, actual)| standard != actual) {
        draft.set(&format!("columns.{standard}"), actual.as_str());
    }
    let is_used = |name: &str| name.starts_with("consign_") || mapped.values().any(|actual| actual == name);
    let unused: Vec<&str> =
        columns.iter().map(|it| it.0.name.as_str()).filter(|name| !is_used(name)).collect();
    if !unused.is_empty() {
        draft.comment(&format!("consign does not use these columns: {unused:?}"));
    }
    let is_own = column("lease_token").is_some();
    if !is_own {
        draft
            .notes
            .push(format!("stop any other program that publishes from {table} before you start consign."));
    }
    let statuses = statuses::map(draft, arguments, database, &mapping, column("status"), is_own).await?;
    let mut ids = IdSettings { prefix: arguments.id_prefix.clone(), ..IdSettings::default() };
    if column("event_id").is_some_and(|id| id.kind == ColumnKind::Integer) {
        // Services often have equal database and table names, and equal ids would be skipped as duplicates.
        let mut hasher = DefaultHasher::new();
        (format!("{place:?}"), &table).hash(&mut hasher);
        let default = format!("{name}-{:04x}-", hasher.finish() & 0xffff);
        let question = "The event ids are numbers. Which prefix makes them unique among all your services?";
        ids.prefix =
            Some(draft.ask(ids.prefix.as_deref(), question, "--id-prefix PREFIX", Some(&default))?);
    }
    if let Some(prefix) = &ids.prefix {
        draft.add(
            "# Consumers see this prefix before each id. Use it for no other outbox, and never change it.",
        );
        draft.set("id_prefix", prefix.as_str());
    }
    let review = database.review_outbox(mapping.with_statuses(statuses).with_ids(ids)).await;
    let (errors, order) = review.with_context(|| format!("cannot inspect {table}"))?;
    if let Some(order) = order {
        draft.set("id_bytes", order.word());
    }
    Ok(errors)
}

/// Returns whether the column may record that its row was sent. A poller keeps such rows, and a relay would publish
/// or delete them if it took the table for Debezium's.
fn records_delivery(column: &Column) -> bool {
    const WORDS: &str = "status state lease sent published processed dispatched delivered relayed completed \
                         completion handled done pending";
    // Splits `is_sent`, `publishedAt` and `PROCESSED_ON` into words, so that `consent` and `tracestate` do not match.
    let mut name = String::new();
    let mut follows_lower_case = false;
    for letter in column.name.chars() {
        if letter.is_uppercase() && follows_lower_case {
            name.push('_');
        }
        follows_lower_case = letter.is_lowercase();
        name.push(letter.to_ascii_lowercase());
    }
    let is_marker = |word: &str| {
        let word = word.strip_prefix("is").unwrap_or(word);
        WORDS
            .split(' ')
            .any(|known| matches!(word.strip_prefix(known), Some("" | "at" | "on" | "date" | "time")))
    };
    name != "trace_state" && name.split('_').any(is_marker)
}

/// Writes the section for Debezium's table, which has no status. Returns false for any other table.
fn write_debezium_table(
    draft: &mut Draft,
    arguments: &Arguments,
    table: &Identifier,
    columns: &[(Column, bool)],
) -> bool {
    const STANDARD: [&str; 5] = ["event_id", "aggregate_type", "aggregate_id", "event_type", "payload"];
    const NAMES: [&str; 5] = ["id", "aggregatetype", "aggregateid", "type", "payload"];
    let find = |name: &&str| columns.iter().map(|it| &it.0).find(|it| it.name.eq_ignore_ascii_case(name));
    let Some(found) = NAMES.iter().map(find).collect::<Option<Vec<_>>>() else { return false };
    if columns.iter().any(|(column, _)| records_delivery(column)) {
        return false;
    }
    draft.add("\n# Events that fail move to this table. `consign migrate` creates it.\n[[outbox]]");
    let is_taken = table.local().eq_ignore_ascii_case(OutboxMapping::TABLE);
    draft.set("table", if is_taken { "outbox_retry" } else { OutboxMapping::TABLE });
    // Consumers already know the ids without a prefix.
    if let Some(prefix) =
        arguments.id_prefix.as_deref().or((found[0].kind == ColumnKind::Integer).then_some(""))
    {
        draft.set("id_prefix", prefix);
    }
    draft.add("\n# Debezium's table, unchanged. The relay deletes each row that it has published.\n[outbox.append_only]");
    draft.set("table", table.as_str());
    for (standard, column) in STANDARD.iter().zip(&found).filter(|(_, it)| !NAMES.contains(&it.name.as_str()))
    {
        draft.set(&format!("columns.{standard}"), column.name.as_str());
    }
    let unused: Vec<_> = columns.iter().filter(|it| !found.contains(&&it.0)).map(|it| &it.0.name).collect();
    if !unused.is_empty() {
        draft.comment(&format!(
            "To publish one of {unused:?} as a header, write header_columns.HEADER = \"COLUMN\"."
        ));
    }
    draft.notes.push(format!(
        "{table} is Debezium's table. Producers must not delete their rows, and existing rows wait for `consign \
         adopt`. Read docs/guides/debezium.md before you start the relay."
    ));
    true
}

/// Only a table that is called an outbox is a default: a table of `events` may be an inbox or a log.
fn choose(draft: &mut Draft, arguments: &Arguments, names: &[String]) -> anyhow::Result<Identifier> {
    const SHOWN_MAX: usize = 10;
    let like = |words: &[&str]| -> Vec<&str> {
        let is_like = |name: &&str| words.iter().any(|word| name.to_lowercase().contains(word));
        names.iter().map(String::as_str).filter(is_like).take(SHOWN_MAX).collect()
    };
    let outboxes = like(&["outbox"]);
    let others = like(&["event", "message", "published"]);
    let name = if outboxes.is_empty() && arguments.table.is_none() {
        if !others.is_empty() {
            draft.notes.push(format!(
                "if one of {others:?} is your outbox, run init again with --force --table NAME."
            ));
        }
        OutboxMapping::TABLE.into()
    } else {
        let question = format!("Which table is the outbox: one of {outboxes:?}, or a new one?");
        let default = outboxes.first().filter(|_| outboxes.len() == 1).copied();
        draft.ask(arguments.table.as_deref(), &question, "--table NAME", default)?
    };
    Identifier::table(&name)
        .map_err(|problem| usage(format!("{problem}. Rename the table, or pass --table with another one")))
}

/// Returns the column for each standard column that exists or cannot have its standard name.
fn map_columns(
    draft: &Draft,
    arguments: &Arguments,
    table: &Identifier,
    columns: &[(Column, bool)],
) -> anyhow::Result<BTreeMap<String, String>> {
    let names: Vec<&str> = columns.iter().map(|(column, _)| column.name.as_str()).collect();
    let existing = |name: &str| {
        let found = names
            .iter()
            .find(|it| **it == name)
            .or_else(|| names.iter().find(|it| it.eq_ignore_ascii_case(name)));
        found
            .map(|name| (*name).to_owned())
            .ok_or_else(|| usage(format!("{table} has no column {name:?}: use one of {names:?}")))
    };
    let plain = |name: &str| name.to_ascii_lowercase().replace('_', "");
    let mut mapped = BTreeMap::new();
    for (standard, actual) in &arguments.column {
        mapped.insert(standard.clone(), existing(actual)?);
    }
    for standard in OUTBOX_REQUIRED.into_iter().chain(OUTBOX_OPTIONAL) {
        if mapped.contains_key(standard) {
            continue;
        }
        let synonyms =
            SYNONYMS.iter().find(|(name, _)| *name == standard).map_or("", |(_, synonyms)| synonyms);
        let is_exact = |column: &Column| plain(&column.name) == plain(standard);
        // The relay never claims a row without a due time.
        let is_synonym = |column: &Column| {
            synonyms.split_whitespace().any(|synonym| synonym == plain(&column.name))
                && (standard != "available_at" || !column.nullable)
        };
        let mut found: Vec<&(Column, bool)> = columns.iter().collect();
        found.retain(|(it, _)| {
            (is_exact(it) || is_synonym(it)) && !mapped.values().any(|taken| *taken == it.name)
        });
        found.retain(|(it, _)| fits(standard, it, names.contains(&"lease_token")));
        // Consumers would skip events that share an id.
        if standard == "event_id" && found.iter().any(|(_, unique)| *unique) {
            found.retain(|(_, unique)| *unique);
        }
        if found.iter().any(|(it, _)| is_exact(it)) {
            found.retain(|(it, _)| is_exact(it));
        }
        let actual = if let [(column, _)] = found[..] {
            column.name.clone()
        } else if CONTENT.contains(&standard) {
            let question = format!("Which column of {table} is the {standard}: one of {names:?}?");
            let flag = format!("--column {standard}=NAME, or --table for another table");
            draft.insist(&question, &flag, existing)?
        } else if existing(standard).is_ok() {
            format!("consign_{standard}")
        } else {
            continue;
        };
        mapped.insert(standard.into(), actual);
    }
    Ok(mapped)
}

/// Returns whether a column can have the meaning of a standard column. `is_own`: the table was made for consign.
fn fits(standard: &str, column: &Column, is_own: bool) -> bool {
    use ColumnKind::{DateTime, Integer, Other, Text};
    match standard {
        "available_at" | "locked_until" | "created_at" | "sent_at" => matches!(column.kind, DateTime | Text),
        "attempts" | "aggregate_version" => column.kind == Integer,
        "last_error" => column.kind == Text,
        "status" => {
            matches!(column.kind, Text | Integer | Other)
                && column.declared != "boolean"
                && !column.declared.starts_with("bit")
        }
        // In other tables, this column names a topic and not a destination of the config.
        "destination" => is_own,
        _ => true,
    }
}
