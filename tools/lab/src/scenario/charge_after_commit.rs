//! The process commits an order and crashes before it calls the provider.

use crate::process::Process;
use crate::record::Actor;
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &[]).await?;
    if process.first() {
        payment.commit_order().await?;
        process.crash(Actor::Shop);
        payment.charge("order-1").await;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &[]).await?;
    if process.first() {
        payment.commit_request().await?;
        process.crash(Actor::Shop);
    }
    payment.relay(payment.options(KEYS_FOR_A_DAY)).await
}
