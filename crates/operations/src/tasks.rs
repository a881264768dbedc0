//! Marks a dead *task* as done, for `consign dead resolve` and the dashboard.
//!
//! A task is a push whose client package counts its runs in `consign_progress`, as `clients/tasks/README.md` describes.
//! The task calls its provider itself, with an idempotency key that the package stores there. A handler with a limit has
//! the same rows, so consign cannot tell the two apart.

use std::sync::Arc;

use anyhow::bail;
use consign_config::{Config, OutboxConfig};
use consign_core::declared::push_id;
use consign_core::effect::{Answer, Ending, HandlerReceipt, LearntBy, Verdict};
use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_store::Outbox;
use consign_store::effect::task::{TaskMarker, TaskRuns};
use consign_store::mapping::MarkerMapping;
use consign_store::record::Audit;

use crate::push;

/// A client package's answer has this text if a task's last run may have reached its provider.
pub const UNKNOWN_OUTCOME: &str = "the outcome is unknown, so ask the provider";

/// An unfinished task whose marker consign can write.
#[derive(Clone, Debug)]
pub struct Task {
    pub marker: TaskMarker,
    pub runs: TaskRuns,
    event: Arc<Event>,
    destination: DestinationName,
    /// The key of the push in the outbox's records, which no provider sees.
    push_key: String,
}

impl Task {
    /// Returns the event's task, if its run row is in the outbox's database. A package keeps that row beside its markers,
    /// so the marker and the event can then change in one transaction.
    pub async fn find(
        config: &Config,
        (declared, outbox): (&OutboxConfig, &Outbox),
        event: &Event,
    ) -> anyhow::Result<Option<Self>> {
        let Ok(route) = config.routes.resolve(event) else { return Ok(None) };
        let destination = route.destination;
        let Some(consumer) = push::consumer_at(config, destination.as_str(), event) else { return Ok(None) };
        let has_markers_here = declared.database.is_none()
            && config.inbox.table == MarkerMapping::TABLE
            && config
                .applied(consumer)
                .is_none_or(|applied| applied.database.is_none() && applied.table.is_none());
        if !has_markers_here {
            return Ok(None);
        }

        let records = outbox.effects_of(event).await?;
        let Some(key) = records.reference(event.id.as_str()) else { return Ok(None) };
        let runs = outbox.database().task_runs(consumer, key).await?;

        let push_key = records.key(&event.id);
        let is_direct = config.direct_consumer(destination.as_str()).is_some();
        let push_id = if is_direct { push_id(&declared.name, &push_key) } else { push_key.clone() };
        let marker = TaskMarker { consumer: consumer.into(), key: key.into(), push_id };
        Ok(runs.state.is_some().then(|| Self {
            marker,
            runs,
            event: Arc::new(event.clone()),
            destination,
            push_key,
        }))
    }

    /// Makes the DEAD event SENT, and writes the marker, so that no event runs this key again. `reference` is the
    /// provider's id of the call.
    pub async fn mark_done(
        self,
        outbox: &Outbox,
        reference: Option<&str>,
        audit: &Audit,
    ) -> anyhow::Result<Answer> {
        // The receipt leads the verification to the marker.
        let answer = Answer {
            receipt: Some(HandlerReceipt::Applied),
            reference: Some(self.marker.key.clone()),
            request_id: reference.map(str::to_owned),
            ..Answer::bare(Verdict::Confirmed, LearntBy::Person)
        };
        let ending = Ending {
            event: self.event,
            destination: self.destination,
            key: self.push_key,
            answer: answer.clone(),
            conclusive: true,
            harmless: true,
        };
        match outbox.mark_task_done(ending, self.marker, audit).await {
            Ok(true) => Ok(answer),
            Ok(false) => bail!("the event is not DEAD, and only a dead task can be marked as done"),
            Err(StoreError::Data(refusal)) => bail!(refusal),
            Err(error) => Err(error.into()),
        }
    }
}
