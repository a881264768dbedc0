//! A signal that requests graceful shutdown of relays, consumers and background tasks.

use tokio::sync::watch;

/// The sending half of [`shutdown`].
#[derive(Debug)]
pub struct ShutdownTrigger(watch::Sender<bool>);

/// The receiving half of [`shutdown`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Shutdown(watch::Receiver<bool>);

/// Creates a shutdown signal. Dropping the trigger also requests shutdown.
pub fn shutdown() -> (ShutdownTrigger, Shutdown) {
    let (sender, receiver) = watch::channel(false);
    (ShutdownTrigger(sender), Shutdown(receiver))
}

impl ShutdownTrigger {
    /// Requests shutdown of all receivers.
    pub fn request(&self) {
        self.0.send_replace(true);
    }
}

impl Shutdown {
    /// Waits until shutdown is requested.
    pub async fn requested(&mut self) {
        // An error means that the trigger was dropped, which also counts as a request.
        let _ = self.0.wait_for(|requested| *requested).await;
    }
}
