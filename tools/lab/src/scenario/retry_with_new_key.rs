//! The provider charges, but a gateway returns 503. The provider detects retries only by idempotency key.

use crate::process::Process;
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["gateway"]).await?;
    payment.commit_order().await?;
    for attempt in 1..=3 {
        if payment.charge(&format!("attempt-{attempt}")).await {
            break;
        }
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["gateway"]).await?;
    payment.commit_request().await?;
    payment.relay(payment.options(KEYS_FOR_A_DAY)).await
}
