//! `consign run --worker`: the relay that a client package starts as its child, to push to the handlers of one inbox.
//!
//! A worker has no config that its user has written, so nothing shows the user that two inboxes share an outbox, where
//! each would get the other's events. Unlike other relays, it therefore reserves the outbox before it claims an event.
//! The worker's `migrate` makes the same check, because the application may write events before its worker first starts.
//!
//! The Spring Boot starter's config can also have a broker, or be the user's own. Its outbox is reserved against a relay that
//! has no receiver in common with it.

use anyhow::{anyhow, ensure};
use consign::opening::is_unavailable;
use consign_config::Config;
use consign_config::parts::Store;
use consign_core::ports::StoreError;
use consign_operations::relayed_tables::{
    OutboxUser, RelayedTable, describe_targets, find_outbox_user, reserve_outbox, sole_inbox,
};
use consign_store::driver::failure::is_missing;
use consign_store::inbox::probe_markers;

use crate::command::usage::{Usage, usage};

/// The default log filter. The verification's routine results advise config keys that a worker does not have.
pub const LOG_FILTER: &str = "info,consign_operations::reconcile::continuous::report=warn";

/// The packages set this variable for a worker's commands, unless the worker has the option `take_over`.
const OWN_OUTBOX_ONLY: &str = "CONSIGN_OWN_OUTBOX_ONLY";
/// The Spring Boot starter sets this variable for all commands.
const STARTER: &str = "CONSIGN_STARTER";
const CANNOT_CHECK: &str = "cannot check whether another inbox or relay uses the outbox";

/// The parts of errors that name a worker's options, because a worker has no config keys.
pub(super) struct Advice {
    pub(super) cannot_connect: &'static str,
    create_tables: &'static str,
    take_over: &'static str,
}

const SCRIPT_ADVICE: Advice = Advice {
    cannot_connect: "cannot use the worker's URL, which its option database_url (Node: databaseUrl) can replace",
    create_tables: "to create the tables at each start, set the worker's option create_tables (Node: createTables)",
    take_over: "start this worker once with --take-over, or with the option take_over (Node: takeOver)",
};

const STARTER_ADVICE: Advice = Advice {
    cannot_connect: "cannot use the URL of the DataSource, which the property consign.database-url can replace",
    create_tables: "to create the tables at each start, set the property consign.create=true. With Flyway or \
                    Liquibase, add the output of `consign migrate --print --dialect DIALECT` as a migration instead, \
                    where DIALECT is postgres, mysql or mariadb",
    take_over: "start the application once with the property consign.take-over=true",
};

pub(super) fn is_starter() -> bool {
    std::env::var_os(STARTER).is_some()
}

pub(super) fn advice() -> Advice {
    if is_starter() { STARTER_ADVICE } else { SCRIPT_ADVICE }
}

#[derive(Clone, Debug)]
pub(super) struct Worker {
    /// The inbox that gets all events. Only the starter's config can lack one.
    pub(super) inbox: Option<String>,
    take_over: bool,
}

impl Worker {
    pub(super) fn new(config: &Config, take_over: bool) -> anyhow::Result<Self> {
        let inbox = sole_inbox(config).filter(|_| has_one_outbox(config) && !config.consumes());
        ensure!(
            inbox.is_some() || is_starter(),
            Usage(
                "a worker's config must have one outbox, one consumer with push_to and no source, and no other \
                 consumer or route: remove the others, or omit --worker"
                    .into()
            )
        );
        Ok(Self { inbox: inbox.map(str::to_owned), take_over })
    }

    /// Fails unless the marker table exists, and the outbox now belongs to this worker. It can be repeated.
    pub(super) async fn reserve_outbox(&self, config: &Config, store: &Store) -> anyhow::Result<()> {
        require_markers(config, store).await?;

        let Some(record) = self.record(config, store).await? else { return Ok(()) };
        let reserved = reserve_outbox(&store.outbox(&config.outboxes[0])?, &record, self.take_over).await;
        let Some(user) = reserved.map_err(|error| anyhow!(error).context(CANNOT_CHECK))? else {
            return Ok(());
        };

        let user = describe_user(&user);
        ensure!(self.take_over, Usage(self.describe_refusal(config, &record.table, &user)));
        tracing::warn!(
            inbox = self.inbox,
            outbox = record.table,
            "took over the outbox, although {user}; stop its previous user, and remove the option take_over"
        );
        Ok(())
    }

    /// Returns `None` for a config of the user that has several outboxes, or no route.
    async fn record(&self, config: &Config, store: &Store) -> Result<Option<RelayedTable>, StoreError> {
        if !has_one_outbox(config) || config.routes.is_empty() {
            return Ok(None);
        }
        let record = RelayedTable::of_config(config, &store.home).await?.remove(0);
        Ok(Some(match &self.inbox {
            Some(inbox) => record.into_worker(inbox),
            None => record,
        }))
    }

    fn describe_refusal(&self, config: &Config, table: &str, user: &str) -> String {
        let database = &config.store.database;
        let own_outbox = if is_starter() {
            "set the property consign.schema to a new name, which on MySQL is that of another database"
        } else if database.postgres_url().is_some() {
            "pass a new name as the option schema wherever you create the inbox or emit its events"
        } else if database.server_url().is_some() {
            "create another database on this server, pass its name as the option schema wherever you create the \
             inbox or emit its events"
        } else {
            "use another database file for the inbox and its events"
        };
        let django =
            if is_starter() { "" } else { " With Django's app, set CONSIGN_SCHEMA instead of that option." };
        let (subject, noun) = match &self.inbox {
            Some(inbox) => (format!("the inbox {inbox:?}"), "inbox"),
            None => ("this application".to_owned(), "application"),
        };
        format!(
            "{subject} cannot use the outbox {table}, because {user}. Each event goes to only one receiver, so \
             the two would take each other's events.\n\
             To give this {noun} its own outbox, {own_outbox}, and run `consign migrate`.{django}\n\
             If the other receiver has stopped for good, or is this {noun} under an earlier name, {}.",
            advice().take_over
        )
    }
}

fn has_one_outbox(config: &Config) -> bool {
    matches!(&config.outboxes[..], [only] if only.database.is_none())
}

/// Fails if the config has handlers, and the marker table does not exist.
pub(super) async fn require_markers(config: &Config, store: &Store) -> anyhow::Result<()> {
    // Only the handlers need to read the markers, and they may have another account.
    let lacks_markers =
        config.direct_consumers().next().is_some() && probe_markers(&store.inbox(config)?).await == Ok(false);
    ensure!(
        !lacks_markers,
        StoreError::Schema(format!("there is no table {}: run `consign migrate`", config.inbox.table))
    );
    Ok(())
}

/// Fails if a worker has started this process, and its outbox belongs to another inbox or relay.
pub async fn refuse_foreign_outbox(config: &Config, store: &Store) -> anyhow::Result<()> {
    if std::env::var_os(OWN_OUTBOX_ONLY).is_none_or(|value| value.is_empty()) {
        return Ok(());
    }
    let worker = Worker::new(config, false)?;
    let Some(record) = worker.record(config, store).await? else { return Ok(()) };
    let user = find_outbox_user(&store.outbox(&config.outboxes[0])?, &record).await;
    match user.map_err(|error| anyhow!(error).context(CANNOT_CHECK))? {
        Some(user) => Err(usage(worker.describe_refusal(config, &record.table, &describe_user(&user)))),
        None => Ok(()),
    }
}

fn describe_user(user: &OutboxUser) -> String {
    match user {
        OutboxUser::Recorded(targets) => format!("its events go to {}", describe_targets(targets)),
        OutboxUser::Unrecorded => "another relay is reading it".into(),
    }
}

/// Returns whether [`Worker::reserve_outbox`] may succeed later. The next attempt sees what a lost COMMIT has stored.
pub(super) fn is_transient(error: &anyhow::Error) -> bool {
    is_unavailable(&**error) || matches!(error.downcast_ref(), Some(StoreError::CommitUnknown(_)))
}

/// Names the packages' option if the error is about a missing table or column.
pub(super) fn with_table_advice(error: anyhow::Error) -> anyhow::Error {
    let lacks_table = error.chain().filter_map(|cause| cause.downcast_ref()).any(is_missing);
    if lacks_table { anyhow!("{error:#}; {}", advice().create_tables) } else { error }
}
