//! The purge of an outbox, with its failures stored for `status` and `doctor`.

use std::sync::Arc;

use consign_core::problem::{Problem, ProblemKind};
use consign_store::{Database, Outbox};

use super::failures::PurgeFailures;
use super::unapplied::UnappliedEvents;
use super::{RetentionPeriods, repeat_passes};
use crate::group::shard_subject;
use crate::problems;
use crate::shutdown::Shutdown;

/// Purges an outbox, and reports a problem while the purge keeps failing.
pub struct ReportedPurge {
    /// The name of the outbox.
    pub name: String,
    /// The outbox whose sent events and publish attempts are purged.
    pub table: Outbox,
    /// How long those rows are kept.
    pub periods: RetentionPeriods,
    /// Protects the events that were not applied. Only a purge of sent events needs it.
    pub unapplied: Option<Arc<UnappliedEvents>>,
    /// The database that stores the problem.
    pub home: Database,
    /// Whether the outbox is in another database than `home`.
    pub is_shard: bool,
}

impl ReportedPurge {
    /// Purges every minute until shutdown.
    pub async fn run(self, shutdown: Shutdown) {
        let Self { name, table, periods, unapplied, home, is_shard } = &self;
        let table_name = table.mapping().table().as_str();
        let subject = if *is_shard { shard_subject(table_name, name) } else { table_name.to_owned() };

        let failures = PurgeFailures::default();
        let problem = |error| Problem::new(ProblemKind::OutboxPurgeFails, &subject, error);
        let current = || Vec::from_iter(failures.lasting_error().map(problem));
        let write = |reporter: String, problem, duration| async move {
            home.report_problem(&reporter, &problem, duration).await
        };
        tokio::join!(
            repeat_passes(name, table, *periods, unapplied.as_deref(), &failures, shutdown.clone()),
            problems::report(current, write, shutdown)
        );
    }
}
