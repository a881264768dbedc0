//! A response is lost, and the retry arrives after the idempotency key has expired at the provider.

use std::time::Duration;

use consign::effects::SecondCopy;

use crate::process::Process;
use crate::record::{Action, Actor};
use crate::scenario::payment::Payment;

/// The key lifetime. It stands in for a day, and ends before any retry.
const KEPT: Duration = Duration::from_millis(50);

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["hang-up", "forget"]).await?;
    payment.commit_order().await?;
    if !payment.charge("order-1").await {
        process.record(Actor::Operator, Action::KeyForgotten, 1);
        payment.charge("order-1").await;
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let payment = Payment::at(process, "/refunds", &["hang-up", "forget"]).await?;
    payment.commit_request().await?;
    payment.relay(payment.options(SecondCopy::Recognised(KEPT))).await
}
