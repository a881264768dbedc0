//! Lets a producer notify the relay after a commit, so that events are published without waiting for a poll.
//!
//! ```text
//! producer: COMMIT ─► Notifier ─(one datagram)─► listen ─► Wakeup ─► the relay claims now
//! same process: COMMIT ───────────────────────────────────► Wakeup ─┤
//! PostgreSQL: NOTIFY, COMMIT ─► listen_postgres ──────────► Wakeup ─┘
//! ```
//!
//! Notify after the commit, never before: an earlier claim finds nothing. The relay also polls, so a lost
//! wake-up only adds latency. A wake-up does nothing but trigger one claim.
//!
//! ```no_run
//! # async fn example(pool: sqlx::MySqlPool, outbox: consign::outbox::MySqlOutbox) -> Result<(), Box<dyn std::error::Error>> {
//! use consign::outbox::NewEvent;
//! use consign::wakeup::Notifier;
//!
//! let notifier = Notifier::new("unix:/run/consign/wakeup.sock".parse()?)?;
//! let mut tx = pool.begin().await?;
//! outbox.append(&mut tx, NewEvent::new("OrderPaid", 42, r#"{"orderId":42}"#)).await?;
//! tx.commit().await?;
//! notifier.notify();
//! # Ok(())
//! # }
//! ```

mod address;
mod listener;
mod notifier;
#[cfg(unix)]
mod socket_file;

use std::sync::Arc;

use tokio::sync::Notify;

pub use address::{Address, InvalidAddress};
pub use listener::{ListenError, listen};
pub use notifier::Notifier;

#[cfg(not(unix))]
fn unix_sockets_unsupported() -> std::io::Error {
    let advice = "this platform has no Unix datagram sockets: use an address such as udp:127.0.0.1:7171";
    std::io::Error::new(std::io::ErrorKind::Unsupported, advice)
}

/// Wakes a relay for each NOTIFY on `channel`, until `shutdown`. The listener has a connection of its own,
/// which must not go through a pooler in transaction mode, and reconnects by itself.
#[cfg(feature = "postgres")]
pub async fn listen_postgres(
    database: crate::postgres::Database,
    channel: String,
    wakeup: Wakeup,
    mut shutdown: crate::shutdown::Shutdown,
) {
    tokio::select! {
        never = database.listen(&channel, || wakeup.wake()) => match never {},
        () = shutdown.requested() => {}
    }
}

/// Wakes a relay in this process. Clones wake the same relay, and pending wake-ups are merged into one.
#[derive(Clone, Debug, Default)]
pub struct Wakeup(Arc<Notify>);

impl Wakeup {
    /// Signals that events were committed. Never blocks, and costs one atomic operation.
    pub fn wake(&self) {
        self.0.notify_one();
    }

    /// Waits for a wake-up, or returns at once if one is pending. Cancel safe.
    pub async fn woken(&self) {
        self.0.notified().await;
    }
}
