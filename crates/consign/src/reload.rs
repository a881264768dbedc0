//! Passes new settings and routes to running relays.

use std::future;

use consign_core::relay::RelaySettings;
use consign_core::route::RouteTable;
use tokio::sync::watch;

/// The configuration that can change while a relay runs.
#[derive(Clone, Debug)]
pub struct Changes {
    /// The new settings. The ordering mode cannot change.
    pub settings: RelaySettings,
    /// The new routes. They must use the same destinations as before.
    pub routes: RouteTable,
}

/// The sending half of [`reload`].
#[derive(Debug)]
pub struct ReloadTrigger(watch::Sender<Option<Changes>>);

/// The receiving half of [`reload`]. Cheap to clone. The default value never receives anything.
#[derive(Clone, Debug, Default)]
pub struct Reload(Option<watch::Receiver<Option<Changes>>>);

/// Creates a channel for configuration changes.
pub fn reload() -> (ReloadTrigger, Reload) {
    let (sender, receiver) = watch::channel(None);
    (ReloadTrigger(sender), Reload(Some(receiver)))
}

impl ReloadTrigger {
    /// Sends the changes to all receivers, replacing any changes that they have not received yet.
    pub fn give(&self, changes: Changes) {
        self.0.send_replace(Some(changes));
    }
}

impl Reload {
    /// Waits for the latest changes. Never resolves after the trigger is dropped. Cancel safe.
    pub async fn taken(&mut self) -> Changes {
        if let Some(receiver) = &mut self.0 {
            while receiver.changed().await.is_ok() {
                if let Some(changes) = receiver.borrow_and_update().clone() {
                    return changes;
                }
            }
        }
        future::pending().await
    }
}
