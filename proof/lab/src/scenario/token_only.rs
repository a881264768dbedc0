//! A client reuses an idempotency key for a different amount.

use consign::once::{OnceSettings};

use crate::life::Life;
use crate::scenario::api;


pub async fn naive(life: &Life) -> anyhow::Result<()> {
for amount in [100, 250] { api::believe(life, api::by_hand(life, amount, || ()).await?, amount).await?; } Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
for amount in [100, 250] { api::believe(life, api::once(life, OnceSettings::default(), ("the key", amount), async {}).await?, amount).await?; } Ok(())
}
