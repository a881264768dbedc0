//! An API commits an order and crashes before it responds. The client retries the request.

use consign::once::{OnceSettings};

use crate::life::Life;
use crate::record::{Actor};
use crate::scenario::api;


pub async fn naive(life: &Life) -> anyhow::Result<()> {
let order = api::by_hand(life, 100, || life.die(Actor::Shop)).await?; api::believe(life, order, 100).await
}

pub async fn consign(life: &Life) -> anyhow::Result<()> {
let order = api::once(life, OnceSettings::default(), ("the key", 100), async {}).await?; life.die(Actor::Shop); api::believe(life, order, 100).await
}
