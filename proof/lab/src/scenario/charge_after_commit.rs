//! The process commits an order and crashes before it calls the provider.

use crate::life::Life;
use crate::record::{Actor};
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};


pub async fn naive(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &[]).await?;
if life.first() {payment.commit_order().await?;
life.die(Actor::Shop); payment.charge("order-1").await; } Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &[]).await?;
if life.first() {payment.commit_request().await?;
life.die(Actor::Shop); }payment.relay(payment.options(KEYS_FOR_A_DAY)).await
}
