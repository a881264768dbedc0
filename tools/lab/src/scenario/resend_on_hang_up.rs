//! A provider without idempotency keys charges and closes the connection, which looks like an idle timeout.

use consign::effects::SecondCopy;

use crate::process::Process;
use crate::scenario::payment::Payment;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/messages", &["hang-up"]).await?;
    payment.commit_order().await?;
    if !payment.charge("order-1").await {
        payment.charge("order-1").await;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/messages", &["hang-up"]).await?;
    payment.commit_request().await?;
    payment.relay(payment.options(SecondCopy::Harmful)).await
}
