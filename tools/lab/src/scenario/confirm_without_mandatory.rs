//! The broker confirms a message that reached no queue, and the publisher checks only the confirm.

use crate::link::TIMEOUT;
use crate::pipeline::{self, RelaySetup};
use crate::process::Process;
use crate::queue::Answer;
use crate::record::{Action, Actor};
use crate::scenario::naive_outbox;
use crate::{provisioner, shop};

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=3).await?;
    let queue = process.queue().await?;
    for (order, body) in naive_outbox::pending(process).await? {
        // RabbitMQ confirms an unroutable message like any other. It returns the message only to a publisher
        // that set `mandatory` and listens for returns. The embedded equivalent is an INSERT of zero rows.
        match queue.publish(&format!("message-{order}"), &body, TIMEOUT * 10).await? {
            Answer::Taken => process.record(Actor::Relay, Action::Confirmed, order),
            Answer::NoQueue => process.record(Actor::Relay, Action::ConfirmedUnroutable, order),
            Answer::None => anyhow::bail!("the broker did not reply to a publish"),
        }
        naive_outbox::mark(process, Actor::Relay, order, "SENT").await?;
    }
    bind(process, Action::QueueBound).await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let script = Box::pin(async {
        shop::take_orders(process, 1..=3).await?;
        process.until("SELECT COUNT(*) > 0 FROM outbox_event WHERE last_error IS NOT NULL").await?;
        bind(process, Action::QueueBound).await
    });
    pipeline::run_with(process, vec![RelaySetup::default()], vec![], script).await
}

/// Binds the queue or creates the topic, and records that as `action`.
pub async fn bind(process: &Process, action: Action) -> anyhow::Result<()> {
    provisioner::bind(&process.sandbox).await?;
    process.record(Actor::Operator, action, None);
    Ok(())
}
