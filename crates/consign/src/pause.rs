//! Follows the pauses that operators set with `consign pause` or on the dashboard.
//!
//! [`Consign`](crate::Consign) obeys them by itself. A relay that you assemble yourself does so if you start it
//! with [`RelayRuntime::run_with_pauses`](crate::relay::RelayRuntime::run_with_pauses). A consumer does if it runs
//! only while [`Pauses::of`] returns `None`.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::Database;
use tokio::sync::watch;
use tokio::time::sleep;

pub use consign_store::pause::{Pausable, Pause};

/// Interval between checks, and between attempts to act on a change.
pub const CHECK_EVERY: Duration = Duration::from_secs(2);
/// The interval while the table is missing, because a database may log each failed statement.
const CHECK_WITHOUT_TABLE: Duration = Duration::from_secs(10);

/// The last known pauses of one database. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Pauses(watch::Receiver<Option<Vec<Pause>>>);

impl Pauses {
    /// Starts checking every two seconds, until all clones are dropped. Must be called on a tokio runtime.
    pub fn watch(database: Database) -> Self {
        let (sender, receiver) = watch::channel(None);
        tokio::spawn(async move {
            tokio::select! {
                () = check(&database, &sender) => {}
                () = sender.closed() => {}
            }
        });
        Self(receiver)
    }

    /// Returns pauses that are always empty, for a service that operators do not control.
    #[doc(hidden)]
    pub fn none() -> Self {
        Self(watch::channel(Some(Vec::new())).1)
    }

    /// Returns the pause of a destination or consumer, as of the last successful check.
    pub fn of(&self, kind: Pausable, name: &str) -> Option<Pause> {
        self.0.borrow().iter().flatten().find(|pause| pause.is(kind, name)).cloned()
    }

    pub(crate) fn current(&self) -> Vec<Pause> {
        self.0.borrow().clone().unwrap_or_default()
    }

    /// Returns whether the database has answered once. Nothing may be published or consumed before that.
    pub fn are_known(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// Waits until the pauses are known and `wanted` holds for them. Cancel safe.
    pub async fn until(&self, wanted: impl Fn(&[Pause]) -> bool) {
        if self.0.clone().wait_for(|pauses| pauses.as_deref().is_some_and(&wanted)).await.is_err() {
            // The pauses can no longer change, as when the runtime is shutting down.
            std::future::pending::<()>().await;
        }
    }
}

/// Polls the pauses forever. `known` is `None` until the database has answered once.
async fn check(database: &Database, known: &watch::Sender<Option<Vec<Pause>>>) {
    let mut warned = false;
    loop {
        let mut interval = CHECK_EVERY;
        match database.pauses().await {
            Ok(pauses) => {
                warned = false;
                log(known.borrow().as_deref().unwrap_or_default(), &pauses);
                known.send_replace(Some(pauses));
            }
            Err(StoreError::Schema(reason)) => {
                if !std::mem::replace(&mut warned, true) {
                    tracing::warn!(
                        reason,
                        "cannot read consign_pause, so `consign pause` and `consign resume` have no effect on this \
                         process; create the table, and grant SELECT on it"
                    );
                }
                // A missing table must not block the process, so unknown pauses count as none.
                known.send_modify(|pauses| _ = pauses.get_or_insert_default());
                interval = CHECK_WITHOUT_TABLE;
            }
            Err(error) if known.borrow().is_none() && !std::mem::replace(&mut warned, true) => {
                tracing::warn!(%error, "cannot check for pauses; relays and consumers of this database wait");
            }
            Err(error) => tracing::debug!(%error, "cannot check for pauses; the last known state stays"),
        }

        sleep(interval).await;
    }
}

fn log(before: &[Pause], now: &[Pause]) {
    let is_in = |pauses: &[Pause], one: &Pause| pauses.iter().any(|other| other.is(one.kind, &one.name));
    for Pause { kind, name, by, .. } in now.iter().filter(|pause| !is_in(before, pause)) {
        let actor = by.actor.as_str();
        let note = by.detail.as_deref();
        tracing::info!(name, actor, note, "{} is paused by an operator; see `consign status`", kind.word());
    }
    for Pause { kind, name, .. } in before.iter().filter(|pause| !is_in(now, pause)) {
        tracing::info!(name, "{} was resumed by an operator", kind.word());
    }
}
