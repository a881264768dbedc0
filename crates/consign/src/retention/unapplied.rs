//! Keeps a purge from deleting the sent events that continuous verification knows to be unapplied.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::verification::{PurgeLimit, Verification, ledger_name};
use consign_store::Database;
use consign_store::driver::failure::is_missing;
use consign_store::operators::entry::{EntrySubject, VersionedEntry};
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long the purges of all outboxes share one reading of the states, which can be large.
const READING_KEPT: Duration = Duration::from_secs(30);

/// Reads the stored results of verification for the purges of one process.
pub struct UnappliedEvents {
    home: Database,
    /// Returns the names of the verified consumers.
    consumers: Box<dyn Fn() -> Vec<String> + Send + Sync>,
    /// Whether the verifying process knows the outboxes by the same names.
    knows_outbox_names: bool,
    reading: Mutex<Option<(Instant, Vec<LedgerLimit>)>>,
}

/// The part of a consumer's stored state that limits a purge.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredState {
    verification: Verification,
    processing_time: Duration,
}

struct LedgerLimit {
    consumer: String,
    ledger: String,
    limit: PurgeLimit,
}

/// Which sent events of an outbox may be deleted.
#[derive(Debug, PartialEq, Eq)]
pub enum Purgeable {
    OlderThan(Duration),
    /// None, until this consumer has applied its lost or late events, or an operator has accepted their loss.
    AfterConsumer(String),
}

impl UnappliedEvents {
    /// For the outboxes of a config. A consumer limits only the outboxes whose events it lacks.
    pub fn by_outbox(home: Database, consumers: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Self {
        Self { home, consumers: Box::new(consumers), knows_outbox_names: true, reading: Mutex::default() }
    }

    /// For a Rust service, whose outbox has an unknown name in the config that verifies its consumers.
    pub fn of_any_outbox(home: Database, consumers: Vec<String>) -> Self {
        Self { knows_outbox_names: false, ..Self::by_outbox(home, move || consumers.clone()) }
    }

    /// Narrows the `retention` of an outbox. Fails if a state cannot be read, because it may report a loss.
    pub async fn purgeable(&self, outbox: &str, retention: Duration) -> Result<Purgeable, StoreError> {
        let mut reading = self.reading.lock().await;
        let (_, limits) = match reading.take().filter(|(time, _)| time.elapsed() < READING_KEPT) {
            Some(recent) => reading.insert(recent),
            None => reading.insert((Instant::now(), self.read_limits().await?)),
        };

        let prefix = ledger_name(outbox, "");
        let own = limits.iter().filter(|it| !self.knows_outbox_names || it.ledger.starts_with(&prefix));
        Ok(match own.max_by_key(|it| it.limit) {
            None => Purgeable::OlderThan(retention),
            // The events have become older since the reading.
            Some(LedgerLimit { limit: PurgeLimit::OlderThan(age), .. }) => {
                Purgeable::OlderThan(retention.max(*age + READING_KEPT))
            }
            Some(LedgerLimit { limit: PurgeLimit::Wait, consumer, .. }) => {
                Purgeable::AfterConsumer(consumer.clone())
            }
        })
    }

    async fn read_limits(&self) -> Result<Vec<LedgerLimit>, StoreError> {
        let mut limits = Vec::new();
        for consumer in (self.consumers)() {
            let subject = EntrySubject::Verification(&consumer);
            let entry = match VersionedEntry::read(&self.home, subject).await {
                // Without the table, nothing has been verified.
                Err(error) if is_missing(&error) => break,
                read => read?,
            };
            let state: StoredState = subject.parse(entry.text.as_deref())?;
            limits.extend(state.verification.purge_limits(entry.now, state.processing_time).map(
                |(ledger, limit)| LedgerLimit { consumer: consumer.clone(), ledger: ledger.into(), limit },
            ));
        }
        Ok(limits)
    }
}
