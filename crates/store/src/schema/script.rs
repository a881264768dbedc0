//! The DDL of all of consign's tables, as a script for an external migration tool. There is no connection to
//! inspect, so the caller states which schema version the database has.
//!
//! The script skips each table and index that exists, because a developer has often run `consign migrate` before the
//! same migration has to work on an empty database.
//!
//! To change the schema, raise [`SCHEMA_VERSION`], and add the table to [`TABLES`] or its change to
//! [`Script::upgrades`].

use std::collections::BTreeSet;

use consign_core::ports::StoreError;

use super::render;
use crate::driver::dialect::Dialect;
use crate::driver::dialect_named;
use crate::driver::migration::{closing_statement, wake_trigger_statement};
use crate::flag::{Flag, enabled_flags};
use crate::outbox::prepared::PADDING_COLUMN;
use crate::outbox::relay::attempts::INLINE_COLUMNS;
use crate::sql::{self, File};
use crate::table::mapping::{Identifier, Names, OUTBOX_OPTIONAL, OUTBOX_REQUIRED};

/// The version of the tables that this release creates. Version 0 is a database without them.
pub const SCHEMA_VERSION: u32 = 8;

/// The version that added the outbox's trigger.
const WAKE_TRIGGER_VERSION: u32 = 8;

/// Each table, with the version that added it. A driver that does not need a table has no file for it.
const TABLES: [(u32, &str, File); 25] = [
    (1, "outbox_event", sql::CREATE_OUTBOX_EVENT),
    (1, "consumed_operation", sql::CREATE_CONSUMED_OPERATION),
    (1, "consign_attempt", sql::CREATE_CONSIGN_ATTEMPT),
    (1, "consign_audit", sql::CREATE_CONSIGN_AUDIT),
    (1, "consign_conflict", sql::CREATE_CONSIGN_CONFLICT),
    (1, "consign_dead_delivery", sql::CREATE_CONSIGN_DEAD_DELIVERY),
    (1, "consign_parked_delivery", sql::CREATE_CONSIGN_PARKED_DELIVERY),
    (1, "consign_partition", sql::CREATE_CONSIGN_PARTITION),
    (1, "consign_progress", sql::CREATE_CONSIGN_PROGRESS),
    (1, "consign_relay", sql::CREATE_CONSIGN_RELAY),
    (2, "consign_discrepancy", sql::CREATE_CONSIGN_DISCREPANCY),
    (2, "consign_effect_doubt", sql::CREATE_CONSIGN_EFFECT_DOUBT),
    (2, "consign_effect_result", sql::CREATE_CONSIGN_EFFECT_RESULT),
    (2, "consign_process", sql::CREATE_CONSIGN_PROCESS),
    (2, "consign_reconcile", sql::CREATE_CONSIGN_RECONCILE),
    (2, "consign_trouble", sql::CREATE_CONSIGN_TROUBLE),
    (3, "consign_foreign_delete", sql::CREATE_CONSIGN_FOREIGN_DELETE),
    (3, "consign_history", sql::CREATE_CONSIGN_HISTORY),
    (3, "consign_idempotency", sql::CREATE_CONSIGN_IDEMPOTENCY),
    (3, "consign_intake", sql::CREATE_CONSIGN_INTAKE),
    (3, "consign_passed_by", sql::CREATE_CONSIGN_PASSED_BY),
    (3, "consign_pause", sql::CREATE_CONSIGN_PAUSE),
    (3, "consign_receipt", sql::CREATE_CONSIGN_RECEIPT),
    (3, "consign_transaction", sql::CREATE_CONSIGN_TRANSACTION),
    (4, "consign_copy", sql::CREATE_CONSIGN_COPY),
];

/// The tables that a SQLite file gained only in version 4, with its support for source tables.
const ADDED_TO_FILES_IN_4: [&str; 3] = ["consign_partition", "consign_intake", "consign_passed_by"];

/// The statements that bring the tables, under their default names, to [`SCHEMA_VERSION`].
#[derive(Clone, Debug)]
pub struct Script {
    dialect: Dialect,
    schema: Option<Identifier>,
    ordered: bool,
    exclusive: bool,
    push_index: bool,
}

impl Script {
    /// Selects the driver `"mysql"`, `"postgres"` or `"sqlite"`. Returns `None` if it is not compiled in.
    pub fn for_driver(name: &str) -> Option<Self> {
        Some(Self {
            dialect: dialect_named(name)?,
            schema: None,
            ordered: false,
            exclusive: false,
            push_index: false,
        })
    }

    /// Creates this schema, and names it before each table.
    #[must_use]
    pub fn in_schema(self, schema: Identifier) -> Self {
        Self { schema: Some(schema), ..self }
    }

    /// Gives a new outbox the index for ordered claims.
    #[must_use]
    pub fn with_order(self) -> Self {
        Self { ordered: true, ..self }
    }

    /// Gives a new outbox the order index, with which exclusive mode keeps the order of events. SQLite is not affected.
    #[must_use]
    pub fn with_exclusive(self) -> Self {
        Self { exclusive: true, ..self }
    }

    /// Gives a new marker table the push index, with which the verification finds the markers of a push handler.
    #[must_use]
    pub fn with_push_index(self) -> Self {
        Self { push_index: true, ..self }
    }

    /// Returns the statements for a database of version `from`. None of them begins or ends a transaction, or
    /// changes a setting. Those for version 0 are safe to repeat. Fails if the driver never had that version.
    pub fn statements(&self, from: u32) -> Result<Vec<String>, StoreError> {
        let first = self.dialect.first_schema_version;
        if from != 0 && !(first..=SCHEMA_VERSION).contains(&from) {
            let known: Vec<String> = (first..=SCHEMA_VERSION).map(|version| version.to_string()).collect();
            return Err(StoreError::Data(format!(
                "this database has no schema version {from}: use 0 for a new database, or {}",
                known.join(", ")
            )));
        }
        let schema = self.schema.iter().filter(|_| from == 0);
        let schema =
            schema.map(|name| format!("CREATE SCHEMA IF NOT EXISTS {}", name.quoted(self.dialect.quote)));
        let new_tables = TABLES.iter().filter(|(added, table, file)| {
            let is_added_in_4 = self.dialect.locks_all && ADDED_TO_FILES_IN_4.contains(table);
            !self.dialect.template(*file).is_empty() && from < if is_added_in_4 { 4 } else { *added }
        });
        let created = new_tables.clone().map(|(_, table, file)| self.create(table, *file));
        let quoted: Vec<String> =
            new_tables.map(|(_, table, _)| self.qualified(table).quoted(self.dialect.quote)).collect();
        let closing = closing_statement(self.dialect, &quoted);

        let trigger = wake_trigger_statement(self.dialect, &self.names("outbox_event", "outbox_event"));
        let trigger = trigger.filter(|_| from < WAKE_TRIGGER_VERSION);

        let scripts: Vec<String> =
            schema.chain(self.upgrades(from)).chain(created).chain(trigger).chain(closing).collect();
        let statements = scripts.iter().flat_map(|script| script.split(";\n")).map(str::trim);
        // An ALTER that ends with its algorithm has no changes.
        let has_effect =
            |statement: &&str| !statement.is_empty() && !statement.ends_with("ALGORITHM = DEFAULT");
        Ok(statements.filter(has_effect).map(str::to_owned).collect())
    }

    fn create(&self, table: &'static str, file: File) -> String {
        let text_payload = self.dialect.needs_text_payload();
        let flags = enabled_flags([
            (Flag::ORDERED, self.ordered),
            (Flag::ORDER_INDEX, self.exclusive),
            (Flag::PUSH_INDEX, self.push_index),
            (Flag::TEXT_PAYLOAD, text_payload),
        ])
        .collect();
        let script = render(self.dialect, file, &self.names(table, table), &flags);
        let statements = script.split(";\n").map(|statement| self.skip_if_present(table, statement.trim()));
        statements.collect::<Vec<_>>().join(";\n")
    }

    /// Adds IF NOT EXISTS to a statement that creates `table` or one of its indexes.
    fn skip_if_present(&self, table: &str, statement: &str) -> String {
        if let Some(definition) = statement.strip_prefix("CREATE INDEX ON ") {
            let quote = self.dialect.quote;
            let name = self.default_index_name(table, definition);
            return format!("CREATE INDEX IF NOT EXISTS {quote}{name}{quote} ON {definition}");
        }

        for command in ["CREATE TABLE", "CREATE INDEX", "CREATE UNIQUE INDEX"] {
            if let Some(rest) = statement.strip_prefix(command) {
                return format!("{command} IF NOT EXISTS{}", rest.trim_start_matches(" IF NOT EXISTS"));
            }
        }
        statement.to_owned()
    }

    /// Returns the name that PostgreSQL gives to the index `table (keys) …` in `definition`. IF NOT EXISTS compares
    /// only names, so any other name would duplicate the index that `consign migrate` has created.
    ///
    /// The name joins the table, the keys and `idx`, and an expression counts as `expr`. If the result is too long, the
    /// server shortens the longer of the first two parts, which for consign's tables is always the keys.
    fn default_index_name(&self, table: &str, definition: &str) -> String {
        const SUFFIX: &str = "_idx";
        let without_condition = definition.split(" WHERE ").next().unwrap_or_default();
        let (_, keys) = without_condition.split_once('(').unwrap_or_default();

        let mut name = table.to_owned();
        for key in keys.split(", ") {
            name.push('_');
            name.push_str(if key.starts_with('(') {
                "expr"
            } else {
                key.trim_matches([self.dialect.quote, ')'])
            });
        }
        name.truncate(self.dialect.name_bytes_max - SUFFIX.len());
        name + SUFFIX
    }

    /// Returns the changes to the tables that exist in version `from`. Versions 5 and 7 changed only the indexes of a new
    /// outbox, and version 6 added only the push index of a new marker table. No upgrade builds these indexes, because
    /// inside a tool's transaction that would block a large table for long, and not every config needs them.
    fn upgrades(&self, from: u32) -> Vec<String> {
        let mut scripts = Vec::new();
        // The outbox gains consign's own columns. `present` lists what version `from` already has, and the
        // file adds the rest.
        if matches!(from, 1 | 2) {
            let inline = INLINE_COLUMNS.iter().chain([&PADDING_COLUMN]).filter(|_| from == 2);
            let present =
                OUTBOX_REQUIRED.iter().chain(&OUTBOX_OPTIONAL).chain(inline).chain(&["idx_pending"]);
            let present = present.map(|name| (*name).to_owned()).collect();
            let names = self.names("outbox_event", "outbox_event");
            scripts.push(render(self.dialect, sql::EXTEND_OUTBOX_EVENT, &names, &present));
        }

        // The two tables for HTTP calls gain a new key and a digest. One file serves both, under the result
        // table's name.
        if from == 2 {
            for (_, table, create) in
                TABLES.iter().filter(|(_, table, _)| table.starts_with("consign_effect_"))
            {
                let names = self.names("consign_effect_result", table);
                let [extend, restore] = [sql::EXTEND_CONSIGN_EFFECT, sql::RESTORE_CONSIGN_EFFECT]
                    .map(|file| render(self.dialect, file, &names, &BTreeSet::new()));
                scripts.push(extend);
                // Only a database that cannot alter the table in place has a statement to restore its rows.
                if !restore.is_empty() {
                    scripts.extend([self.create(table, *create), restore]);
                }
            }
        }
        scripts
    }

    /// Replaces the name `written` in a file with `table` in the script's schema.
    fn names(&self, written: &'static str, table: &str) -> Names {
        Names::from([(written, self.qualified(table))])
    }

    fn qualified(&self, table: &str) -> Identifier {
        Identifier::joined(self.schema.as_ref().map(Identifier::as_str), table)
    }
}
