//! The consumer commits its deduplication marker separately and crashes before it applies the effect.

use crate::process::Process;
use crate::record::Actor;
use crate::scenario::backlog;
use crate::scenario::consumer::{Consumer, INSERT_MARKER};

pub use super::ack_before_commit::consign;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=5).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    let insert = async |id: &str, _| Ok(process.database.execute(INSERT_MARKER, &[id.into()]).await.is_ok());
    consumer.consume_marking_first(insert).await
}
