//! A response is lost, and the retry arrives after the idempotency key has expired at the provider.

use std::time::Duration;

use consign::effects::{SecondCopy};

use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::payment::{Payment};

/// The key lifetime. It stands in for a day, and ends before any retry.
const KEPT: Duration = Duration::from_millis(50);

pub async fn naive(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &["hang-up", "forget"]).await?;
payment.commit_order().await?;
if !payment.charge("order-1").await { life.tell(Actor::Operator, What::KeyForgotten, 1); payment.charge("order-1").await; } Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &["hang-up", "forget"]).await?;
payment.commit_request().await?;
payment.relay(payment.options(SecondCopy::Recognised(KEPT))).await
}
