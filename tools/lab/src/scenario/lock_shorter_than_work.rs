//! The lock on an idempotency key expires while the handler is running, and the client retries.

use std::time::Duration;

use consign::idempotency::IdempotencySettings;

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::api;

const LOCK: Duration = Duration::from_millis(100);

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    // The lock is a committed row that holds its expiry time.
    let lock = "INSERT INTO points_account VALUES (0, unixepoch('subsec') * 1000 + ?)
                ON CONFLICT DO UPDATE SET points = excluded.points WHERE points < unixepoch('subsec') * 1000";
    // The first handler keeps running until the second has started.
    let working = tokio::sync::Barrier::new(2);
    let request = async |pause| {
        tokio::time::sleep(pause).await;
        while process.database.execute(lock, &[i64::try_from(LOCK.as_millis())?.into()]).await? == 0 {
            tokio::time::sleep(LOCK).await;
        }
        if process.database.number("SELECT COUNT(*) FROM order_copy", &[]).await? > 0 {
            return Ok(());
        }
        process.record(Actor::Shop, Action::NoMarkerSeen, None);
        working.wait().await;
        api::record_response(process, Some(api::make_order(process, 100).await?), 100).await
    };
    tokio::try_join!(request(Duration::ZERO), request(LOCK)).map(drop)
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let request = async |pause| {
        tokio::time::sleep(pause).await;
        let work = async { tokio::time::sleep(3 * LOCK).await };
        api::record_response(
            process,
            api::consign_handler(process, IdempotencySettings::default(), ("the key", 100), work).await?,
            100,
        )
        .await
    };
    tokio::try_join!(request(Duration::ZERO), request(LOCK)).map(drop)
}
