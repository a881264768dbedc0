//! Records where this process sends the events of its outboxes, and announces that it is reading them.
//!
//! `consign init` reads the record, and `status` the announcement. The relays depend on neither, so a failure is only
//! logged. The worker of a sole inbox only announces here, because it has written its record before it started.

use std::sync::Arc;
use std::time::Duration;

use consign::draw::SystemDraw;
use consign_config::Config;
use consign_core::time::RandomSource;
use consign_operations::relayed_tables::RelayRecorder;
use consign_store::Database;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Controls;
use crate::reload::Reloads;

const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);
/// The announcement outlasts one failed renewal.
const ANNOUNCEMENT: Duration = Duration::from_secs(75);
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// The task that writes both. Dropping this aborts the task.
pub(super) struct RelayRecord {
    stop: oneshot::Sender<()>,
    task: JoinSet<()>,
}

impl RelayRecord {
    pub(super) fn start(config: &Arc<Config>, home: Database, controls: &Controls) -> Self {
        let process = format!("{:032x}", u128::from_le_bytes(SystemDraw.bits()));
        let recorder = match controls.worker.as_ref().and_then(|worker| worker.inbox.as_ref()) {
            Some(_) => RelayRecorder::of_worker(home, process),
            None => RelayRecorder::new(home, process),
        };

        let (stop, stopped) = oneshot::channel();
        let mut task = JoinSet::new();
        task.spawn(keep_current(recorder, Arc::clone(config), controls.reloads.clone(), stopped));
        Self { stop, task }
    }

    /// Lets a write in progress finish, so that a short run leaves its record too, and ends the announcement.
    pub(super) async fn leave(mut self) {
        drop(self.stop);
        let _ = timeout(LEAVE_TIMEOUT, self.task.join_next()).await;
    }
}

async fn keep_current(
    mut recorder: RelayRecorder,
    mut config: Arc<Config>,
    mut reloads: Reloads,
    mut stopped: oneshot::Receiver<()>,
) {
    let mut is_failing = false;
    loop {
        let result = recorder.update(&config, ANNOUNCEMENT).await;
        if let Some(error) = result.as_ref().err().filter(|_| !is_failing) {
            tracing::info!(
                %error,
                "cannot record this relay's outboxes and destinations for `init` and `status`; it tries again"
            );
        }
        is_failing = result.is_err();

        tokio::select! {
            () = sleep(RENEWAL_INTERVAL) => {}
            Ok(()) = reloads.changed() => {
                if let Some(reloaded) = &*reloads.borrow_and_update() {
                    config = Arc::new(reloaded.clone());
                }
            }
            _ = &mut stopped => break,
        }
    }
    if let Err(error) = recorder.leave().await {
        tracing::debug!(%error, "cannot end the relay's announcement, which expires by itself");
    }
}
