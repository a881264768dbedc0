//! Requeues or discards dead letters in a background task, which `pages::task` starts and shows.
//!
//! The task works in *steps*: one dead letter, then ten, then fifty at a time. After each step of a requeue, it
//! waits until those events are published or those messages applied. It ends if one fails again, so a cause that is
//! not yet fixed leaves the remaining dead letters unchanged.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_operations::dead::decision::decide_unforced;
use consign_operations::dead::{Decider, Filters, Letter, LetterId, Verb, batches, find, too_old};
use consign_store::Inbox;
use consign_store::record::Audit;
use tokio::time::{Instant, sleep};

use crate::{Dashboard, lock};

/// The numbers of dead letters in the first steps. Each later step has `LATER_STEP_SIZE` of them.
const FIRST_STEP_SIZES: [usize; 2] = [1, 10];
const LATER_STEP_SIZE: usize = 50;
/// Time allowed for the dead letters of one step to be processed.
const STEP_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// One requeue or discard, shared between its background task and the page that shows its progress.
pub struct Task {
    pub id: String,
    pub verb: Verb,
    pub letters: Vec<LetterId>,
    /// Set when an operator asks the task to stop.
    pub is_stopped: AtomicBool,
    /// The description or error for each dead letter handled so far.
    pub lines: Mutex<Vec<(LetterId, Result<String, String>)>>,
    /// `None` while the task is running.
    pub end: Mutex<Option<TaskEnd>>,
}

/// How a task ended. Dead letters without an entry in `lines` are unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskEnd {
    Finished,
    Stopped,
    /// A requeued dead letter failed again, with this reason.
    DeadAgain(LetterId, String),
    /// A requeued dead letter neither succeeded nor failed in time.
    Waits(LetterId),
    Failed(String),
}

impl Task {
    /// Spawns the task. If the process exits, the task ends between two transactions.
    pub fn start(dashboard: Arc<Dashboard>, verb: Verb, letters: Vec<LetterId>, audit: Audit) -> Arc<Self> {
        let id = uuid::Uuid::new_v4().to_string();
        let task = Arc::new(Self {
            id,
            verb,
            letters,
            is_stopped: false.into(),
            lines: Mutex::default(),
            end: Mutex::default(),
        });
        let working = Arc::clone(&task);
        tokio::spawn(async move {
            let end = working
                .process_batches(&dashboard, audit)
                .await
                .unwrap_or_else(|error| TaskEnd::Failed(format!("{error:#}")));
            *lock(&working.end) = Some(end);
        });
        task
    }

    /// Handles the dead letters step by step, and returns why it ended.
    async fn process_batches(&self, dashboard: &Dashboard, audit: Audit) -> anyhow::Result<TaskEnd> {
        let deployment = dashboard.deployment();
        let decider = Decider { store: deployment.store().await?, config: &deployment.config, audit };
        let inbox = decider.store.inbox(decider.config)?;

        let mut unhandled = self.letters.as_slice();
        let mut sizes = FIRST_STEP_SIZES.into_iter();
        while !unhandled.is_empty() {
            if self.is_stopped.load(Ordering::Relaxed) {
                return Ok(TaskEnd::Stopped);
            }
            let step = self
                .take_still_dead(&decider, &mut unhandled, sizes.next().unwrap_or(LATER_STEP_SIZE))
                .await?;
            // Refuse dead letters whose markers may have been purged, because they could be applied twice.
            if self.verb != Verb::Discard
                && !step.is_empty()
                && let Some(refusal) =
                    too_old(decider.store, decider.config, &step, &Filters::default()).await?
            {
                return Ok(TaskEnd::Failed(format!(
                    "{refusal} (--force needs the command `consign dead requeue`)"
                )));
            }

            let mut requeued = Vec::new();
            for batch in batches(&step, LATER_STEP_SIZE).collect::<Vec<_>>() {
                for (id, result) in batch.iter().zip(decide_unforced(&decider, self.verb, batch).await?) {
                    requeued.extend((result.is_ok() && self.verb != Verb::Discard).then_some(id));
                    lock(&self.lines).push((id.clone(), result.map_err(|error| format!("{error:#}"))));
                }
            }

            // Wait until every requeued dead letter of this step has succeeded.
            let deadline = Instant::now() + STEP_TIMEOUT;
            for id in requeued {
                loop {
                    match check_requeue_result(&decider, &inbox, id).await? {
                        None => break,
                        Some(TaskEnd::Waits(_)) if self.is_stopped.load(Ordering::Relaxed) => {
                            return Ok(TaskEnd::Stopped);
                        }
                        Some(TaskEnd::Waits(_)) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                        Some(end) => return Ok(end),
                    }
                }
            }
        }
        Ok(TaskEnd::Finished)
    }

    /// Takes the next `size` ids that are still dead, so that a discard skips events requeued meanwhile.
    async fn take_still_dead(
        &self,
        decider: &Decider<'_>,
        unhandled: &mut &[LetterId],
        size: usize,
    ) -> anyhow::Result<Vec<LetterId>> {
        let mut step = Vec::new();
        while step.len() < size
            && let Some(id) = unhandled.split_off_first()
        {
            if find(decider.store, decider.config, id).await?.is_some_and(|letter| letter.is_dead()) {
                step.push(id.clone());
            } else {
                lock(&self.lines)
                    .push((id.clone(), Err("skipped, because it is no longer a dead letter".into())));
            }
        }
        Ok(step)
    }
}

/// Returns `None` if a requeued dead letter has succeeded, `DeadAgain` if it has failed for good, and `Waits` while
/// it is still pending.
async fn check_requeue_result(
    decider: &Decider<'_>,
    inbox: &Inbox,
    id: &LetterId,
) -> anyhow::Result<Option<TaskEnd>> {
    // A sent row may be deleted immediately.
    let Some(letter) = find(decider.store, decider.config, id).await? else { return Ok(None) };
    let (waits, is_dead) = match &letter {
        Letter::Event { event, .. } => (matches!(event.status.as_str(), "NEW" | "SENDING"), letter.is_dead()),
        Letter::Delivery(delivery) => {
            let traced = inbox.trace(&delivery.consumer, &letter.message().unwrap_or_default(), None).await?;
            (traced.parked.is_some(), traced.dead.is_some_and(|record| record.resolution.is_none()))
        }
    };
    let dead_again = || TaskEnd::DeadAgain(id.clone(), letter.reason().unwrap_or_default().to_owned());
    Ok(is_dead.then(dead_again).or_else(|| waits.then(|| TaskEnd::Waits(id.clone()))))
}
