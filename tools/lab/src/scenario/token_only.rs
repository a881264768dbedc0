//! A client reuses an idempotency key for a different amount.

use consign::idempotency::IdempotencySettings;

use crate::process::Process;
use crate::scenario::api;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    for amount in [100, 250] {
        api::record_response(process, api::naive_handler(process, amount, || ()).await?, amount).await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    for amount in [100, 250] {
        api::record_response(
            process,
            api::consign_handler(process, IdempotencySettings::default(), ("the key", amount), async {})
                .await?,
            amount,
        )
        .await?;
    }
    Ok(())
}
