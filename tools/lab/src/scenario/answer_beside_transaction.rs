//! An API commits an order and crashes before it responds. The client retries the request.

use consign::idempotency::IdempotencySettings;

use crate::process::Process;
use crate::record::Actor;
use crate::scenario::api;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let order = api::naive_handler(process, 100, || process.crash(Actor::Shop)).await?;
    api::record_response(process, order, 100).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let order =
        api::consign_handler(process, IdempotencySettings::default(), ("the key", 100), async {}).await?;
    process.crash(Actor::Shop);
    api::record_response(process, order, 100).await
}
