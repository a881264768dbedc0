//! Counts the messages in the embedded queue's file, without consuming them.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use consign_operations::output::Progress;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection, SqliteConnection};
use tokio::time::sleep;

use super::deployment::Relay;

/// A setup stops waiting for events after this time without progress.
pub(super) const STALLED: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct QueueFile(SqliteConnection);

impl QueueFile {
    pub(super) async fn open(path: &Path) -> anyhow::Result<Self> {
        let connection = SqliteConnection::connect_with(&SqliteConnectOptions::new().filename(path)).await;
        Ok(Self(connection.context("cannot open the queue file")?))
    }

    /// Returns the number of messages, including duplicates.
    pub(super) async fn messages(&mut self) -> anyhow::Result<u32> {
        self.count("SELECT COUNT(*) FROM consign_queue_message").await
    }

    /// Returns the number of distinct events. Unlike [`Self::messages`], this reads the whole table.
    pub(super) async fn events(&mut self) -> anyhow::Result<u32> {
        self.count("SELECT COUNT(DISTINCT message_id) FROM consign_queue_message").await
    }

    /// Waits until the queue has this many distinct events, or until no message has arrived for [`STALLED`].
    pub(super) async fn wait_for(&mut self, events: u32, relay: &mut Relay) -> anyhow::Result<()> {
        let mut progress = Progress::start();
        let mut known = 0;
        let mut last_arrival = Instant::now();
        while last_arrival.elapsed() < STALLED {
            relay.process.check()?;
            let messages = self.messages().await?;
            if messages > known {
                if messages >= events && self.events().await? >= events {
                    break;
                }
                known = messages;
                last_arrival = Instant::now();
            }
            progress.update(|| format!("{messages} of {events} events published"));
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn count(&mut self, query: &'static str) -> anyhow::Result<u32> {
        sqlx::query_scalar(query).fetch_one(&mut self.0).await.context("cannot read the queue file")
    }
}
