//! The process calls the provider and crashes before COMMIT. The rollback does not undo the charge.

use crate::life::Life;
use crate::record::{Actor, What};
use crate::scenario::payment::{KEYS_FOR_A_DAY, Payment};


pub async fn naive(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &[]).await?;
if life.first() { let tx = payment.open_order().await?; payment.charge("order-1").await;life.tell(Actor::Shop, What::NotYetCommitted, 1);life.die(Actor::Shop);tx.commit().await?;}Ok(())
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let payment = Payment::at(life, "/refunds", &[]).await?;
if life.first() { let tx = payment.open_request().await?;life.tell(Actor::Shop, What::NotYetCommitted, 1);life.die(Actor::Shop);tx.commit().await?;}payment.relay(payment.options(KEYS_FOR_A_DAY)).await
}
