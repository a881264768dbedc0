//! The publisher sends to a topic that does not exist yet, and only logs the error.

use crate::link::TIMEOUT;
use crate::pipeline::{self, RelaySetup};
use crate::process::Process;
use crate::queue::Answer;
use crate::record::{Action, Actor};
use crate::scenario::confirm_without_mandatory::bind;
use crate::scenario::naive_outbox;
use crate::shop;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=3).await?;
    let queue = process.queue().await?;
    for (order, body) in naive_outbox::pending(process).await? {
        match queue.publish(&format!("message-{order}"), &body, TIMEOUT * 10).await? {
            Answer::NoQueue => process.record(Actor::Relay, Action::TopicMissing, order),
            _ => anyhow::bail!("the broker did not report the missing topic"),
        }
        // The flaw: any send that returns counts as a success.
        naive_outbox::mark(process, Actor::Relay, order, "SENT").await?;
    }
    bind(process, Action::TopicMade).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let script = Box::pin(async {
        shop::take_orders(process, 1..=3).await?;
        process.until("SELECT COUNT(*) = 3 FROM outbox_event WHERE last_error IS NOT NULL").await?;
        bind(process, Action::TopicMade).await
    });
    pipeline::run_with(process, vec![RelaySetup::default()], vec![], script).await
}
