//! `consign run --worker`: the relay that a client package starts as its child, to push to the handlers of one inbox.
//!
//! A worker has no config that its user has written, so nothing shows the user that two inboxes share an outbox, where
//! each would get the other's events. Unlike other relays, it therefore reserves the outbox before it claims an event.
//! The worker's `migrate` makes the same check, because the application may write events before its worker first starts.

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

/// The error's own advice names config keys, which a worker does not have.
pub(super) const CANNOT_CONNECT: &str =
    "cannot use the worker's URL, which its option database_url (Node: databaseUrl) can replace";

const CREATE_TABLES: &str =
    "to create the tables at each start, set the worker's option create_tables (Node: createTables)";

/// The packages set this variable for a worker's commands, unless the worker has the option `take_over`.
const OWN_OUTBOX_ONLY: &str = "CONSIGN_OWN_OUTBOX_ONLY";
const CANNOT_CHECK: &str = "cannot check whether another inbox or relay uses the outbox";

#[derive(Clone, Debug)]
pub(super) struct Worker {
    pub(super) inbox: String,
    take_over: bool,
}

impl Worker {
    pub(super) fn new(config: &Config, take_over: bool) -> anyhow::Result<Self> {
        let has_one_outbox = matches!(&config.outboxes[..], [only] if only.database.is_none());
        let inbox = sole_inbox(config).filter(|_| has_one_outbox && !config.consumes()).ok_or_else(|| {
            usage(
                "a worker's config must have one outbox, one consumer with push_to and no source, and no other \
                 consumer or route: remove the others, or omit --worker",
            )
        })?;
        Ok(Self { inbox: inbox.to_owned(), take_over })
    }

    /// Fails unless the marker table exists, and the outbox now belongs to this inbox. It can be repeated.
    pub(super) async fn reserve_outbox(&self, config: &Config, store: &Store) -> anyhow::Result<()> {
        // Only the handlers need to read the markers, and they may have another account.
        let lacks_markers = probe_markers(&store.inbox(config)?).await == Ok(false);
        ensure!(
            !lacks_markers,
            StoreError::Schema(format!("there is no table {}: run `consign migrate`", config.inbox.table))
        );

        let record = self.record(config, store).await?;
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

    async fn record(&self, config: &Config, store: &Store) -> Result<RelayedTable, StoreError> {
        Ok(RelayedTable::of_config(config, &store.home).await?.remove(0).into_worker(&self.inbox))
    }

    fn describe_refusal(&self, config: &Config, table: &str, user: &str) -> String {
        let database = &config.store.database;
        let own_outbox = if database.postgres_url().is_some() {
            "pass a new name as the option schema wherever you create the inbox or emit its events"
        } else if database.server_url().is_some() {
            "create another database on this server, pass its name as the option schema wherever you create the \
             inbox or emit its events"
        } else {
            "use another database file for the inbox and its events"
        };
        format!(
            "the inbox {:?} cannot use the outbox {table}, because {user}. Each event goes to only one receiver, so \
             the two would take each other's events.\n\
             To give this inbox its own outbox, {own_outbox}, and run `consign migrate`. With Django's app, set \
             CONSIGN_SCHEMA instead of that option.\n\
             If the other receiver has stopped for good, or is this inbox under an earlier name, start this worker \
             once with --take-over, or with the option take_over (Node: takeOver).",
            self.inbox
        )
    }
}

/// Fails if a worker has started this process, and its outbox belongs to another inbox or relay.
pub async fn refuse_foreign_outbox(config: &Config, store: &Store) -> anyhow::Result<()> {
    if std::env::var_os(OWN_OUTBOX_ONLY).is_none_or(|value| value.is_empty()) {
        return Ok(());
    }
    let worker = Worker::new(config, false)?;
    let record = worker.record(config, store).await?;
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
    if lacks_table { anyhow!("{error:#}; {CREATE_TABLES}") } else { error }
}
