//! Detects running relays that have different `pending` settings for one source table.
//!
//! `pending` selects the rows that are still to be published, so with different settings the result depends on
//! which relay is the leader. Each relay *announces* its setting in an expiring row of `consign_process`, and
//! compares it with the announcements of the others.

use std::time::Duration;

use consign_core::ports::StoreError;
use consign_core::problem::{Problem, ProblemKind};
use consign_store::outbox::source::checks::pending::PendingSetting;
use consign_store::{Database, SourceTable};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{REPORT_LIFETIME, new_reporter};
use crate::shutdown::Shutdown;

/// A third of [`REPORT_LIFETIME`], so that an announcement outlasts a failed renewal.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

/// A relay of a source table, whether it is the leader or stands by.
pub(crate) struct SourceRelay<'a> {
    /// The outbox's name in the config.
    pub(crate) outbox: &'a str,
    pub(crate) table: &'a SourceTable,
    /// The database that has `table`.
    pub(crate) database: &'a Database,
    /// The database in which `status` and `doctor` look for problems.
    pub(crate) home: &'a Database,
}

/// The relay's setting, and where it is announced.
struct Announcement<'a> {
    setting: PendingSetting,
    /// The database whose `consign_process` has the announcements.
    registry: &'a Database,
    /// The outbox's name if `registry` is the home database, where table names may repeat. Otherwise empty.
    shard: &'a str,
}

impl SourceRelay<'_> {
    /// Announces the relay's setting until shutdown. Keeps `conflict` set while another relay announces a different one.
    pub(crate) async fn compare_pending(&self, conflict: &watch::Sender<Option<String>>, mut stop: Shutdown) {
        let relay = new_reporter();
        let mut announcement = None;
        loop {
            let comparing = async {
                let Announcement { setting, registry, shard } = match &announcement {
                    Some(known) => known,
                    None => announcement.insert(self.prepare_announcement().await?),
                };
                setting.announce(registry, shard, &relay, REPORT_LIFETIME).await?;
                let other = setting.find_different(registry, shard).await?;
                Ok::<_, StoreError>(other.map(|other| {
                    format!(
                        "for table {}, one has {} and the other has {other}",
                        self.table.table,
                        setting.text()
                    )
                }))
            };
            let compared = tokio::select! {
                compared = comparing => compared,
                () = stop.requested() => break,
            };

            match compared {
                Ok(found) if found != *conflict.borrow() => {
                    self.log(found.as_deref());
                    conflict.send_replace(found);
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(outbox = self.outbox, %error, "cannot compare `pending` with other relays");
                }
            }

            if timeout(COMPARE_INTERVAL, stop.requested()).await.is_ok() {
                break;
            }
        }

        if let Some(Announcement { setting, registry, shard }) = announcement {
            // The announcement also expires by itself, so an unavailable database must not delay the shutdown.
            let _ =
                timeout(COMPARE_INTERVAL, setting.announce(registry, shard, &relay, Duration::ZERO)).await;
        }
    }

    /// Reads the setting, and chooses where to announce it. The table's own database is best, because all of its
    /// relays share it. A *shard*, an outbox in another database than `[store]`, has no `consign_process` there, so
    /// its relays use the home database.
    async fn prepare_announcement(&self) -> Result<Announcement<'_>, StoreError> {
        let setting = PendingSetting::read(self.database, self.table).await?;
        // `held` reads `consign_process`, and serves here only to test that the table exists.
        match self.database.held().await {
            Ok(_) => Ok(Announcement { setting, registry: self.database, shard: "" }),
            Err(StoreError::Schema(_)) => {
                self.home.held().await?;
                Ok(Announcement { setting, registry: self.home, shard: self.outbox })
            }
            Err(error) => Err(error),
        }
    }

    fn log(&self, conflict: Option<&str>) {
        let outbox = self.outbox;
        if let Some(detail) = conflict {
            let finding = Problem::new(ProblemKind::PendingDiffers, outbox, detail).finding();
            tracing::error!(outbox, fix = finding.fix, "{}", finding.text);
        } else {
            tracing::info!(outbox, "all running relays of the source table have the same `pending` again");
        }
    }
}
