//! The record of where relays send the events of each outbox table.
//!
//! A relay publishes every row of its table, so two services must not share one. `consign init` reads the record to
//! recognize the table of another service. The relay that started last decides what it says, and running relays are
//! never compared with it, because their routes differ during a deployment. Only the `worker` of a client package
//! refuses a table whose record names someone else.
//!
//! The record is an entry of `consign_process`, so it covers only the outboxes in the database of `[store]`.

mod entry;
mod worker;

use std::collections::BTreeSet;
use std::time::Duration;

use consign_config::{Config, OutboxConfig, RouteTarget, route_targets};
use consign_core::ports::StoreError;
use consign_store::Database;
use consign_store::driver::catalog::search_path::SchemaTables;
use consign_store::mapping::Identifier;
use consign_store::operators::entry::{EntrySubject, VersionedEntry, read_entry_of_all_schemas};
use consign_store::outbox::queries::relays::announce_relay;
use serde::{Deserialize, Serialize};

use crate::taken_types;
use entry::Entry;
pub(crate) use worker::lacks_worker;
pub use worker::{OutboxUser, find_outbox_user, reserve_outbox};

/// One table, and where its events go. Stored as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayedTable {
    /// The table to which the application writes. On PostgreSQL, the name has its schema.
    pub table: String,
    pub targets: BTreeSet<RouteTarget>,
    /// The consumers that get direct pushes from the table.
    pub push_consumers: BTreeSet<String>,
    /// The consumer that gets all events of the table, if there is one. See [`sole_inbox`].
    pub inbox: Option<String>,
    /// Whether the relay uses the same copy of consign's tables as the reader of the record.
    #[serde(skip)]
    pub shares_tables: bool,
}

impl RelayedTable {
    /// Returns what the relays of all services in this database have recorded.
    pub async fn read_all(database: &Database) -> Result<Vec<Self>, StoreError> {
        let mut all = Vec::new();
        for (text, shares_tables) in read_entry_of_all_schemas(database, EntrySubject::Destinations).await? {
            let entry = Entry::parse(Some(&text))?;
            all.extend(entry.tables().map(|table| Self { shares_tables, ..table }));
        }
        Ok(all)
    }

    /// Returns what a relay with this config would record.
    pub async fn of_config(config: &Config, home: &Database) -> Result<Vec<Self>, StoreError> {
        let tables: Vec<Identifier> = home_outboxes(config).map(application_table).collect();
        let tables = qualify_tables(home, &tables).await?;
        let describe = |(outbox, table): (&OutboxConfig, Identifier)| Self {
            table: table.to_string(),
            targets: route_targets(config, outbox),
            push_consumers: config.direct_consumers().map(|(name, _)| name.to_owned()).collect(),
            inbox: sole_inbox(config).map(str::to_owned),
            shares_tables: false,
        };
        Ok(home_outboxes(config).zip(tables).map(describe).collect())
    }

    /// Names the worker of `inbox` in place of its URL.
    #[must_use]
    pub fn into_worker(self, inbox: &str) -> Self {
        Self { targets: [RouteTarget::Worker { inbox: inbox.into() }].into(), ..self }
    }

    fn has_worker(&self) -> bool {
        self.targets.iter().any(|target| matches!(target, RouteTarget::Worker { .. }))
    }

    /// Returns whether both send all events to the same inbox, at whatever URL.
    pub fn has_same_inbox(&self, other: &Self) -> bool {
        let is_understood = |record: &Self| !record.targets.contains(&RouteTarget::Unknown);
        self.inbox.is_some() && self.inbox == other.inbox && is_understood(self) && is_understood(other)
    }

    /// Returns whether the worker with the record `own` may replace this record. One that publishes needs only a common
    /// receiver, because routes and a broker's address change between deployments.
    fn admits(&self, own: &Self) -> bool {
        if own.inbox.is_some() {
            return self.has_same_inbox(own);
        }
        let is_common = |target: &RouteTarget| {
            let has_its_name = |other: &RouteTarget| target.name().is_some() && target.name() == other.name();
            own.targets.contains(target) || own.targets.iter().any(has_its_name)
        };
        !self.push_consumers.is_disjoint(&own.push_consumers) || self.targets.iter().any(is_common)
    }
}

/// Fails if the record in this session's own tables cannot be parsed.
pub(crate) async fn check_record(home: &Database) -> Result<(), StoreError> {
    Entry::parse(VersionedEntry::read(home, EntrySubject::Destinations).await?.text.as_deref()).map(drop)
}

/// Returns the name of the config's direct push consumer, if the outboxes deliver to nothing else.
pub fn sole_inbox(config: &Config) -> Option<&str> {
    let (name, destination) = config.direct_consumers().next()?;
    let takes_all = config.routes.rules().iter().all(|rule| rule.destination == *destination);
    (takes_all && config.push_outbox().is_none()).then_some(name)
}

pub fn describe_targets(targets: &BTreeSet<RouteTarget>) -> String {
    const SHOWN_MAX: usize = 3;
    let mut texts: Vec<String> = targets.iter().take(SHOWN_MAX).map(ToString::to_string).collect();
    if targets.len() > SHOWN_MAX {
        texts.push(format!("{} more", targets.len() - SHOWN_MAX));
    }
    texts.join(" and ")
}

/// Writes the record and the announcement of one relay process.
#[derive(Debug)]
pub struct RelayRecorder {
    home: Database,
    /// A random id.
    process: String,
    /// What this process has recorded last. `None` for a worker, whose record [`reserve_outbox`] has written.
    recorded: Option<Vec<RelayedTable>>,
    has_announced: bool,
    has_announced_types: bool,
}

impl RelayRecorder {
    pub const fn new(home: Database, process: String) -> Self {
        Self { home, process, recorded: Some(Vec::new()), has_announced: false, has_announced_types: false }
    }

    /// Returns a recorder that only announces.
    pub const fn of_worker(home: Database, process: String) -> Self {
        Self { home, process, recorded: None, has_announced: false, has_announced_types: false }
    }

    /// Records the config's destinations if they are new for this process, and announces for `duration` that a relay
    /// reads its outboxes.
    pub async fn update(&mut self, config: &Config, duration: Duration) -> Result<(), StoreError> {
        let outboxes: Vec<Identifier> = home_outboxes(config).map(relay_table).collect();
        if outboxes.is_empty() || !config.produces() {
            return Ok(());
        }

        // A config without routes only relays rows that name their destination, and owns no table.
        let mut tables = RelayedTable::of_config(config, &self.home).await?;
        tables.retain(|table| !table.targets.is_empty());
        if self.recorded.as_ref().is_some_and(|recorded| *recorded != tables) {
            self.record(&tables).await?;
            self.recorded = Some(tables);
        }

        let outboxes = qualify_tables(&self.home, &outboxes).await?;
        announce_relay(&self.home, &self.process, &outboxes, duration).await?;
        self.has_announced = true;

        let is_worker = self.recorded.is_none();
        if is_worker || config.routes.selects_types() {
            taken_types::announce(&self.home, &self.process, config, duration).await?;
            self.has_announced_types = true;
        }
        Ok(())
    }

    /// Ends the announcement. The record stays.
    pub async fn leave(self) -> Result<(), StoreError> {
        if !self.has_announced {
            return Ok(());
        }
        if self.has_announced_types {
            taken_types::withdraw(&self.home, &self.process).await?;
        }
        announce_relay(&self.home, &self.process, &[], Duration::ZERO).await
    }

    async fn record(&self, tables: &[RelayedTable]) -> Result<(), StoreError> {
        loop {
            let stored = VersionedEntry::read(&self.home, EntrySubject::Destinations).await?;
            // `status` shows an entry that cannot be parsed. The relay must still announce itself.
            let Ok(before) = Entry::parse(stored.text.as_deref()) else { return Ok(()) };
            let mut after = before.clone();
            for table in tables {
                after.set(table);
            }

            // `replace` returns false if another process has changed the entry since it was read.
            if after == before || stored.replace(&self.home, &after.to_text(), None).await? {
                warn_of_displaced_workers(&before, tables);
                return Ok(());
            }
        }
    }
}

fn warn_of_displaced_workers(before: &Entry, tables: &[RelayedTable]) {
    for table in tables {
        if let Some(old) =
            before.get(&table.table).filter(|old| old.has_worker() && !old.has_same_inbox(table))
        {
            tracing::warn!(
                outbox = table.table,
                "this relay now takes the events that went to {}, which will refuse to start; if that worker is \
                 still needed, stop this relay, give it another outbox, and start the worker once with take_over",
                describe_targets(&old.targets)
            );
        }
    }
}

/// Returns the names by which the record knows these tables.
pub async fn qualify_tables(
    database: &Database,
    tables: &[Identifier],
) -> Result<Vec<Identifier>, StoreError> {
    let unqualified = tables.iter().filter(|table| table.schema().is_none());
    let found = SchemaTables::find(database, unqualified.map(Identifier::local).collect()).await?;
    Ok(tables.iter().map(|table| found.qualify(table)).collect())
}

pub(crate) fn home_outboxes(config: &Config) -> impl Iterator<Item = &OutboxConfig> {
    config.outboxes.iter().filter(|outbox| outbox.database.is_none())
}

/// Returns the table in consign's layout. For a source table, that is its retry table.
pub(crate) fn relay_table(outbox: &OutboxConfig) -> Identifier {
    Identifier::table(&outbox.table).expect("the config has validated the name")
}

fn application_table(outbox: &OutboxConfig) -> Identifier {
    outbox.source.as_ref().map_or_else(|| relay_table(outbox), |source| source.table.clone())
}
