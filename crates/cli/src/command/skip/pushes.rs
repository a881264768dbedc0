//! The part of `consign skip` for a consumer with `push_to`. Its messages wait in an outbox as *pushes*, events
//! that a relay delivers to the consumer's HTTP handler. Skipping a push makes its row DEAD.
//!
//! A push cannot be skipped while a relay has claimed it, so [`SelectedPushes::skip`] makes several passes.

use anyhow::{bail, ensure};
use consign_config::Config;
use consign_config::parts::Store;
use consign_core::relay::{DeadHead, Order};
use consign_operations::dead::LetterId;
use consign_operations::waiting_pushes::{PushSelector, WaitingPushes, push_outboxes};
use consign_store::record::Audit;

use super::{Arguments, PASS_INTERVAL, PASSES_MAX};

/// The selected pushes of all outboxes. An outbox that fails does not stop the others.
pub struct SelectedPushes<'a> {
    /// The pushes, with the name of their outbox.
    found: Vec<(&'a str, WaitingPushes<'a>)>,
    pub failures: Vec<String>,
}

impl<'a> SelectedPushes<'a> {
    pub async fn find(config: &'a Config, store: &Store, consumer: &str, selector: PushSelector<'a>) -> Self {
        // An id of the form `outbox/NAME:ID` limits the search to that outbox.
        let named_outbox = match selector {
            PushSelector::Named(name) => match name.parse::<LetterId>() {
                Ok(LetterId::Event { outbox, .. }) => outbox,
                Ok(LetterId::Delivery(_)) | Err(_) => None,
            },
            PushSelector::Error(_) => None,
        };
        let mut outboxes = push_outboxes(config, consumer);
        outboxes.retain(|outbox| named_outbox.as_ref().is_none_or(|name| *name == outbox.name));
        let mut found = Vec::new();
        let mut failures = Vec::new();
        for outbox in outboxes {
            match WaitingPushes::find(config, store, outbox, consumer, selector).await {
                Ok(pushes) => found.push((outbox.name.as_str(), pushes)),
                Err(error) => failures.push(format!("outbox {:?} cannot be read: {error:#}", outbox.name)),
            }
        }
        Self { found, failures }
    }

    /// Returns the number of pushes that have not been skipped.
    pub fn remaining(&self) -> usize {
        self.found.iter().map(|(_, pushes)| pushes.ids.len()).sum()
    }

    /// Returns examples of the pushes' errors.
    pub fn errors(&self) -> Vec<String> {
        let mut errors: Vec<String> =
            self.found.iter().flat_map(|(_, pushes)| pushes.errors.clone()).collect();
        errors.sort_unstable();
        errors.dedup();
        errors
    }

    /// Returns the number of new dead letters. The pushes that stay claimed by a relay remain.
    pub async fn skip(&mut self, audit: &Audit) -> usize {
        let mut count = 0;
        for pass in 0..PASSES_MAX {
            if pass > 0 && self.remaining() > 0 {
                tokio::time::sleep(PASS_INTERVAL).await;
            }
            for (outbox, pushes) in &mut self.found {
                if let Err(error) = pushes.skip(audit, &mut count).await {
                    pushes.ids.clear();
                    self.failures.push(format!(
                        "skipping stopped in outbox {outbox:?}, and is safe to repeat: {error:#}"
                    ));
                }
            }
        }
        count
    }

    fn check_failures(&self) -> anyhow::Result<()> {
        ensure!(self.failures.is_empty(), "{}", self.failures.join("; "));
        Ok(())
    }
}

/// Skips one push, unless this is a dry run. Returns its last error.
pub async fn skip_named(
    config: &Config,
    store: &Store,
    name: &str,
    arguments: &Arguments,
) -> anyhow::Result<String> {
    let mut selection =
        SelectedPushes::find(config, store, &arguments.consumer, PushSelector::Named(name)).await;
    selection.check_failures()?;

    let mut ids = Vec::new();
    for (_, pushes) in &selection.found {
        ids.extend(pushes.ids.iter().map(|id| pushes.full_id(id)));
    }
    ensure!(ids.len() <= 1, "several pushes have this id or key: name one of {ids:?}");
    let Some(error) = selection.errors().pop() else {
        bail!(
            "the consumer has no waiting message with this id: check it with `consign trace`, and see \
             `consign status` for the messages that wait"
        );
    };

    if !arguments.dry_run {
        let count = selection.skip(&arguments.audit()).await;
        selection.check_failures()?;
        ensure!(
            selection.remaining() == 0,
            "a relay is retrying the push: run the command again in a minute. If the push keeps crashing its process, \
             stop that process first"
        );
        ensure!(count > 0, "the push has ended in the meantime: `consign trace` shows its result");
    }
    Ok(error)
}

/// Returns a clause for the command's result if the consumer's dead pushes block their aggregates, or else no text.
pub fn order_advice(config: &Config, consumer: &str) -> &'static str {
    let blocks = matches!(config.relay.settings.order, Order::PerAggregate { dead: DeadHead::Block });
    if blocks && !push_outboxes(config, consumer).is_empty() {
        "; a dead push holds up its aggregate until you run `consign dead discard` or `consign dead requeue`"
    } else {
        ""
    }
}
