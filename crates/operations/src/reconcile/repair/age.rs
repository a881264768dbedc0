//! Decides whether a lost event is too old to be sent again, because a reader may have deleted its record.
//!
//! Within `replay_horizon_days`, every record must still exist. Beyond that, only consign's marker table can show that it
//! does, because a purge records its *cut-off*, the time before which markers may be gone.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use consign_core::due::due_time;
use consign_store::inbox::cutoff::recorded_cutoff;
use consign_store::walk::WalkedEvent;

use super::LostGroup;
use crate::reach::{self, Reach};
use crate::reconcile::Reconciler;
use crate::reconcile::records::Recipient;

/// Judges one batch of events. Use it after their records were looked up: a purge records its cut-off before it deletes.
pub(super) struct AgeCheck<'a> {
    run: &'a Reconciler<'a>,
    /// By the recipient's name.
    cutoffs: HashMap<String, Option<Duration>>,
}

impl<'a> AgeCheck<'a> {
    pub fn new(run: &'a Reconciler<'a>) -> Self {
        Self { run, cutoffs: HashMap::new() }
    }

    /// `other_queues` would get the event too.
    pub async fn is_too_old(
        &mut self,
        group: &LostGroup<'_>,
        lost: &WalkedEvent,
        other_queues: &BTreeSet<String>,
    ) -> anyhow::Result<bool> {
        let run = self.run;
        if lost.age.is_some_and(|age| age <= run.horizon()) {
            return Ok(false);
        }
        // An unreadable config may have further readers.
        if run.places.neighbours.values().any(Result::is_err) {
            return Ok(true);
        }

        let LostGroup { from, to, .. } = *group;
        let mut readers = vec![to];
        for queue in other_queues {
            let known = readers.len();
            readers.extend(run.recipients.iter().filter(|recipient| {
                recipient.receiver().is_some_and(|it| {
                    it.consumer.queue == *queue
                        && reach::reaches_consumer(&from.config, &from.outbox.name, &lost.event, it)
                            != Reach::Misses
                })
            }));
            if readers.len() == known {
                return Ok(true);
            }
        }

        for reader in readers {
            if !self.has_all_markers_since(reader, due_time(&lost.event)).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// `time` is `None` for an event without a timestamp.
    async fn has_all_markers_since(
        &mut self,
        reader: &Recipient,
        time: Option<Duration>,
    ) -> anyhow::Result<bool> {
        if !reader.has_markers() {
            return Ok(false);
        }
        if !self.cutoffs.contains_key(&reader.name) {
            let (inbox, consumer) = reader.markers();
            let cutoff = recorded_cutoff(inbox.clone()?.database(), consumer).await?;
            self.cutoffs.insert(reader.name.clone(), cutoff);
        }
        Ok(self.cutoffs[&reader.name].is_none_or(|cutoff| time.is_some_and(|time| time >= cutoff)))
    }
}
