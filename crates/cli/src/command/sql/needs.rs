//! Lists the privileges that a database account needs for a config, by database and table. `consign sql --grants`
//! prints them. An [`AccountRole`] is the command that the account runs; `Operator` is `run` plus the commands that inspect
//! and repair.
//!
//! The lists are not derived from consign's statements, so a statement that needs a new privilege must be reflected
//! here. `tests/chain/grants.rs` runs each role with exactly these privileges, and `docs/reference/tables.md`
//! describes the tables.

use std::collections::{BTreeMap, BTreeSet};

use consign_config::{Config, Database, OutboxConfig};
use consign_store::SourceTable;

use Privilege::{Delete, Insert, Select, Update};

const ALL: &[Privilege] = &[Select, Insert, Update, Delete];
const INBOX_TABLES: [&str; 4] =
    ["consign_conflict", "consign_dead_delivery", "consign_parked_delivery", "consign_progress"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum AccountRole {
    Run,
    Relay,
    Consume,
    Operator,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Privilege {
    Select,
    Insert,
    Update,
    Delete,
    Trigger,
}

/// What a role needs in one database.
pub struct Needs<'c> {
    pub database: &'c Database,
    /// An outbox in this database, unless it is that of `[store]`.
    pub shard: Option<&'c OutboxConfig>,
    pub tables: BTreeMap<String, BTreeSet<Privilege>>,
    /// The config's own statements and expressions, whose tables need privileges too.
    pub statements: Vec<&'c str>,
}

/// Returns the needs in each database, beginning with that of `[store]`.
pub fn list(config: &Config, role: AccountRole) -> Vec<Needs<'_>> {
    let mut all = vec![Needs::new(&config.store.database, None)];
    all[0].add_service(config, role);
    for outbox in config.outboxes.iter().filter(|_| config.produces()) {
        let database = outbox.database.as_ref().unwrap_or(&config.store.database);
        let place = all.iter().position(|needs| needs.database == database).unwrap_or_else(|| {
            all.push(Needs::new(database, Some(outbox)));
            all.len() - 1
        });
        all[place].add_outbox(config, outbox, role);
    }
    all
}

impl<'c> Needs<'c> {
    fn new(database: &'c Database, shard: Option<&'c OutboxConfig>) -> Self {
        Self { database, shard, tables: BTreeMap::new(), statements: Vec::new() }
    }

    pub fn add(&mut self, tables: &[&str], privileges: &[Privilege]) {
        for table in tables {
            self.tables.entry((*table).into()).or_default().extend(privileges);
        }
    }

    pub fn is_mysql(&self) -> bool {
        self.database.postgres_url().is_none()
    }

    /// Adds the tables that exist only in the database of `[store]`.
    fn add_service(&mut self, config: &'c Config, role: AccountRole) {
        self.add(&["consign_process"], ALL);
        self.add(&["consign_history"], &[Select, Insert, Update]);
        let reconciles = role == AccountRole::Operator || config.reconcile.every.is_some();
        self.add(&["consign_reconcile", "consign_discrepancy"], if reconciles { ALL } else { &[Select] });
        if config.api.is_some() {
            self.add(&["consign_idempotency"], &[Select, Update, Delete]);
        }
        if config.transaction.is_some() {
            self.add(&["consign_transaction"], if role == AccountRole::Consume { &[Select] } else { ALL });
        }
        if config.needs_markers() {
            self.add_inbox(config, role);
        }
    }

    fn add_inbox(&mut self, config: &'c Config, role: AccountRole) {
        self.add_shared(config, role);
        // Any process may verify the consumers' records, and purge markers.
        let privileges = if role == AccountRole::Relay { &[Select] } else { ALL };
        self.add(&[&config.inbox.table], privileges);
        self.add(&INBOX_TABLES, privileges);
        if config.background_marker_retention().is_some() {
            self.add(&[&config.inbox.table, "consign_progress"], ALL);
        }

        if role == AccountRole::Operator
            || config.reconcile.every.is_some()
            || config.reconcile.verify_every.is_some()
        {
            // A consumer's `applied` names the table in which another service records its messages. Reconciliation
            // and verification read it.
            let names = config.consumers.iter().map(|it| it.consumer.name());
            let names = names.chain(config.direct_consumers().map(|(name, _)| name));
            let records = names.filter_map(|name| config.applied(name)).filter(|it| it.database.is_none());
            for table in records.filter_map(|it| it.table.as_ref()) {
                self.add(&[&table.name], &[Select]);
            }
        }

        if role != AccountRole::Relay {
            let statements = config.own_consumers().flat_map(|it| it.consumer.all_statements());
            self.statements.extend(statements.map(|(statement, _)| statement.sql()));
            if let Some(outbox) = config.push_outbox() {
                self.add(&[&outbox.table], &[Select, Insert]);
            }
        }
    }

    /// Adds the tables that every database with an outbox or an inbox has.
    fn add_shared(&mut self, config: &Config, role: AccountRole) {
        self.add(&["consign_trouble"], ALL);
        self.add(&["consign_pause"], &[Select]);
        if config.dashboard.is_some() || config.reconcile.every.is_some() {
            self.add(&["consign_audit"], &[Select]);
        }
        if role == AccountRole::Operator {
            self.add(&["consign_pause"], ALL);
            self.add(&["consign_audit"], &[Select, Insert]);
        }
    }

    fn add_outbox(&mut self, config: &Config, outbox: &'c OutboxConfig, role: AccountRole) {
        self.add_shared(config, role);

        let mut tables: Vec<(&str, &[Privilege])> = vec![
            (&outbox.table, &[Select, Update, Delete]),
            ("consign_attempt", &[Select, Insert, Delete]),
            ("consign_partition", ALL),
            ("consign_relay", ALL),
        ];
        // Repairs append events. With a source table, the relay inserts failed events for their
        // retry.
        if role == AccountRole::Operator || outbox.source.is_some() {
            tables.push((&outbox.table, &[Insert]));
        }
        if config.has_effects() {
            tables.extend([("consign_effect_doubt", ALL), ("consign_effect_result", ALL)]);
        }
        if let Some(source) = &outbox.source {
            tables.extend(self.source_tables(source));
            let columns = SourceTable::COLUMNS.into_iter().filter_map(|standard| source.expression(standard));
            for expression in columns.chain(source.header_expressions.iter().map(|(_, sql)| sql)) {
                self.statements.push(expression.as_str());
            }
        }

        for (table, privileges) in tables {
            // A consumer only reads an outbox, to verify its events.
            self.add(&[table], if role == AccountRole::Consume { &[Select] } else { privileges });
        }
    }

    /// Returns the needs of a source table and of the relay's records about it. They depend on whether the relay
    /// marks or deletes sent rows.
    fn source_tables(&self, source: &'c SourceTable) -> Vec<(&'c str, &'static [Privilege])> {
        let name = source.table.as_str();
        let mut tables = vec![("consign_intake", ALL), ("consign_passed_by", ALL)];
        if source.keeps_rows() {
            tables.push((name, &[Select, Update]));
            tables.push(("consign_copy", ALL));
            return tables;
        }
        tables.push((name, &[Select, Delete]));
        tables.push(("consign_foreign_delete", ALL));
        if self.is_mysql() {
            tables.push(("consign_receipt", ALL));
            if source.is_append_only() {
                tables.push(("performance_schema.table_io_waits_summary_by_table", &[Select]));
            }
        } else {
            // PostgreSQL requires it for the query that looks for locked rows.
            tables.push((name, &[Update]));
        }
        tables
    }
}
