//! Requeues or discards dead letters in a background task, which `pages::task` starts and shows.
//!
//! The task works in *steps*: one dead letter, then ten, then fifty at a time. After each step of a requeue, it
//! waits until those events are published or those messages applied. It ends if one fails again, so a cause that is
//! not yet fixed leaves the remaining dead letters unchanged. At the end, it follows the published events until
//! their consumers are done with them. No step waits for that, because a consumer may have a backlog.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_operations::dead::decision::decide_unforced;
use consign_operations::dead::requeued::{self, RequeueState};
use consign_operations::dead::{Decider, Filters, LetterId, Verb, batches, find, too_old};
use consign_operations::places::Places;
use consign_operations::trace::reception::ReceptionState;
use consign_socket::lookup;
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
    /// The latest state of each requeued dead letter.
    pub states: Mutex<HashMap<LetterId, RequeueState>>,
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
            states: Mutex::default(),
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
        let decider =
            Decider { store: deployment.store().await?, config: &deployment.config, audit, allowed: None };
        let places = Box::pin(Places::open(&deployment.config, lookup::trace_timeout())).await;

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
                    requeued.extend((result.is_ok() && self.verb != Verb::Discard).then(|| id.clone()));
                    lock(&self.lines).push((id.clone(), result.map_err(|error| format!("{error:#}"))));
                }
            }

            if let Some(end) = self.finish_step(&decider, &places, requeued).await? {
                return Ok(end);
            }
        }

        let published = lock(&self.states).keys().cloned().collect();
        self.follow(&decider, &places, published, |_, state| state.is_pending()).await?;
        Ok(TaskEnd::Finished)
    }

    /// Waits until the events of a step are published, and its messages processed. Returns why the task must end, if so.
    async fn finish_step(
        &self,
        decider: &Decider<'_>,
        places: &Places,
        step: Vec<LetterId>,
    ) -> anyhow::Result<Option<TaskEnd>> {
        let holds_back = |id: &LetterId, state: &RequeueState| {
            matches!(state, RequeueState::Unsent(_))
                || matches!(id, LetterId::Delivery(_)) && state.is_pending()
        };
        let waiting = self.follow(decider, places, step.clone(), holds_back).await?;

        let states = lock(&self.states);
        let dead_again = step.into_iter().find_map(|id| {
            let reason = match states.get(&id)? {
                RequeueState::Dead(reason) => reason,
                RequeueState::Delivered(receptions) => receptions.iter().find_map(|it| {
                    if let ReceptionState::Dead { reason, .. } = &it.state { Some(reason) } else { None }
                })?,
                RequeueState::Unsent(_) | RequeueState::Discarded => return None,
            };
            Some(TaskEnd::DeadAgain(id, reason.clone()))
        });
        let is_stopped = self.is_stopped.load(Ordering::Relaxed);
        let waits = waiting
            .into_iter()
            .next()
            .map(|id| if is_stopped { TaskEnd::Stopped } else { TaskEnd::Waits(id) });
        Ok(dead_again.or(waits))
    }

    /// Updates the states of these dead letters while `waits` holds, until a timeout or a stop. Returns those that still wait.
    async fn follow(
        &self,
        decider: &Decider<'_>,
        places: &Places,
        mut waiting: Vec<LetterId>,
        waits: impl Fn(&LetterId, &RequeueState) -> bool,
    ) -> anyhow::Result<Vec<LetterId>> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            waiting.retain(|id| lock(&self.states).get(id).is_none_or(|state| waits(id, state)));
            if waiting.is_empty() || Instant::now() >= deadline || self.is_stopped.load(Ordering::Relaxed) {
                return Ok(waiting);
            }
            sleep(POLL_INTERVAL).await;
            let states = Box::pin(requeued::read_all(decider.store, places, &waiting)).await?;
            lock(&self.states).extend(waiting.iter().cloned().zip(states));
        }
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
