//! A client retries a request after its idempotency key has been purged.

use std::time::Duration;

use consign::idempotency::{Idempotency, IdempotencySettings};

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::api;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    api::record_response(process, api::naive_handler(process, 100, || ()).await?, 100).await?;
    process.database.execute("DELETE FROM message_to_send", &[]).await?;
    process.record(Actor::Operator, Action::MarkersPurged, None);
    api::record_response(process, api::naive_handler(process, 100, || ()).await?, 100).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let millis = process.database.number("SELECT unixepoch() * 1000", &[]).await?;
    let key = format!("{millis:012x}70008000000000000001");
    let mut settings = IdempotencySettings::default();
    settings.dated_tokens = true;
    api::record_response(process, api::consign_handler(process, settings, (&key, 100), async {}).await?, 100)
        .await?;
    // Simulate that a month has passed.
    settings.answers_kept = Duration::ZERO;
    settings.markers_kept = Duration::ZERO;
    while Idempotency::new(process.database.file()?, settings).forget(1).await?.markers == 0 {}
    process.record(Actor::Operator, Action::MarkersPurged, None);
    api::record_response(process, api::consign_handler(process, settings, (&key, 100), async {}).await?, 100)
        .await
}
