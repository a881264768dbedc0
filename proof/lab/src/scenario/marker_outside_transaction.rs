//! The consumer commits its deduplication marker separately and crashes before it applies the effect.

use crate::life::Life;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::{Consumer, INSERT_MARKER};

pub use super::ack_before_commit::consign;

pub async fn naive(life: &Life) -> anyhow::Result<()> {
    backlog::fill(life, 1..=5).await?;
    let consumer = Consumer::open(life, Actor::Consumer).await?;
    let insert = async |id: &str, _| Ok(life.database.execute(INSERT_MARKER, &[id.into()]).await.is_ok());
    consumer.consume_marking_first(insert).await
}
