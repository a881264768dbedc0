//! A poison message in a FIFO message group blocks all later messages of that group.
//!
//! No other message can succeed meanwhile, so the consumer cannot tell the poison message from an outage. An
//! operator decides, as with `consign skip`.

use anyhow::Context;
use consign_store::Inbox;
use consign_store::mapping::MarkerMapping;
use consign_store::record::Audit;
use consign_store::inbox::skip::skip_parked;

pub use super::poison_at_the_head::naive;
use super::poison_at_the_head::{POISON_ID, fill};
use crate::pipeline::{self, AWARD_CONSUMER, ConsumerSetup};
use crate::process::Process;
use crate::record::{Action, Actor};

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    fill(process).await?;
    pipeline::run_with(process, vec![], vec![ConsumerSetup::default()], skip_once_blocked(process)).await
}

async fn skip_once_blocked(process: &Process) -> anyhow::Result<()> {
    process.until("SELECT COUNT(*) FROM consign_parked_delivery").await?;
    let inbox = Inbox::new(process.database.store(), MarkerMapping::default());
    let audit = Audit { actor: "lab".to_owned(), detail: None };
    skip_parked(&inbox, AWARD_CONSUMER, POISON_ID, Some(&audit))
        .await?
        .context("the consumer kept no copy of the poison message")?;
    process.record(Actor::Operator, Action::DeadLettered, 1);
    Ok(())
}
