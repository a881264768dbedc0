//! The process calls the provider and crashes before COMMIT. The rollback does not undo the charge.

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &[]).await?;
    if process.first() {
        let tx = payment.open_order().await?;
        payment.charge("order-1").await;
        process.record(Actor::Shop, Action::NotYetCommitted, 1);
        process.crash(Actor::Shop);
        tx.commit().await?;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &[]).await?;
    if process.first() {
        let tx = payment.open_request().await?;
        process.record(Actor::Shop, Action::NotYetCommitted, 1);
        process.crash(Actor::Shop);
        tx.commit().await?;
    }
    payment.relay(payment.options(KEYS_FOR_A_DAY)).await
}
