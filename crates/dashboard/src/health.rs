//! Tracks the liveness and readiness of the process in memory, for `/healthz`, `/readyz`, systemd and the pages.
//!
//! Other modules report on *parts* of the process. A part is identified by its name, which operators also see:
//!
//! | Part | Has a problem while | Reported by |
//! |---|---|---|
//! | `process` | it is starting or shutting down | the command |
//! | `store`, `outbox.NAME` | the database of `[store]`, or an outbox's own, is unavailable | [`crate::sampler`] |
//! | `outbox NAME` | the outbox's table is missing or incompatible | the sampler |
//! | `relay of OUTBOX` | it has not started, or its claims or settles keep failing | `internal`, `monitor` |
//! | `destination.NAME` | a broker from which consumers read is unavailable | the sampler |
//! | `queue of CONSUMER` | the queue is missing or has no reader, unless the consumer is paused | the sampler |
//! | `consumer NAME` | it makes no progress although messages wait, or a conflict has stopped it | `monitor` |
//! | `broker login` | no broker has accepted the login of a new relay, and none is unreachable | `logins` |
//!
//! [`Health`] derives three results:
//!
//! - **Liveness** ([`Health::stuck`]) fails only if a task is *stuck*: it has missed its heartbeats. Only that calls
//!   for a restart.
//! - **Readiness** ([`Health::unready`]) fails if a task is stuck or a part has a problem. There is one exception,
//!   because the failure of one outbox must not affect the others: while another outbox works, a failing one is
//!   only listed as *unserved*.
//! - The gauge `consign_stalled` shows for each outbox and consumer whether a part that it needs is failing. The
//!   module `stalled` exports it.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::metrics::consumed::MeasuredConsumer;
use consign::problems::stalls::Stalls;
use consign::shutdown::Shutdown;
use consign_config::ConsumerConfig;
use consign_operations::readiness::{broker_part, consumer_part, queue_part, unready_line};
use futures_util::FutureExt;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::{HOME, lock};

/// Interval between the heartbeats of a task.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// A task without a heartbeat for this long is stuck or has panicked.
const STUCK_AFTER: Duration = Duration::from_secs(30);
/// The time that a resumed consumer gets to reconnect, before a queue without a reader is a problem again.
const RECONNECT_AFTER_PAUSE: Duration = Duration::from_secs(30);

/// The last reported state of each part of the process.
pub struct Health {
    shutdown: Shutdown,
    /// The time of each task's last heartbeat. The task of a relay or consumer has the name of its part.
    heartbeats: Mutex<BTreeMap<String, Instant>>,
    /// The problems from [`Self::report`], by part name. Each stays until its reporter clears it.
    problems: Mutex<BTreeMap<String, &'static str>>,
    /// Each consumer's record of its progress, by part name. The consumer updates it, and each check reads it.
    consumers: Mutex<BTreeMap<String, Arc<MeasuredConsumer>>>,
    /// Likewise, each relay's record of failing claims and settles.
    relay_stalls: Mutex<BTreeMap<String, Arc<Stalls>>>,
    /// The queues of paused consumers, by part name, with the time until which their problems are ignored.
    ignored_until: Mutex<BTreeMap<String, Instant>>,
    outboxes: Mutex<Outboxes>,
}

/// Which databases the outboxes and consumers of the process need.
#[derive(Default)]
struct Outboxes {
    /// The part name of each outbox's database, by the outbox's name.
    databases: BTreeMap<String, String>,
    /// The part name of the consumers' database. Its outage makes the process unready even if an outbox works.
    consumer_database: Option<&'static str>,
}

/// A guard that removes a task's heartbeat when the task ends or is aborted. After a panic the last heartbeat
/// stays, so that the task soon counts as stuck.
struct Heartbeat<'h> {
    health: &'h Health,
    task: String,
}

impl Drop for Heartbeat<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            lock(&self.health.heartbeats).remove(&self.task);
        }
    }
}

/// The problem of one part.
pub(crate) struct PartProblem {
    pub part: String,
    /// `PART: REASON`.
    pub line: String,
}

impl PartProblem {
    fn new(part: &str, reason: &str) -> Self {
        Self { part: part.into(), line: unready_line(part, reason) }
    }
}

fn into_lines(problems: Vec<PartProblem>) -> Vec<String> {
    problems.into_iter().map(|problem| problem.line).collect()
}

/// The problems of parts, divided by their effect on readiness.
struct ProblemLines {
    /// These make the process unready.
    unready: Vec<PartProblem>,
    /// These stop only some outboxes, so the process stays ready.
    unserved: Vec<PartProblem>,
}

impl Health {
    /// The process is unready until the caller clears the problem of [`Self::PROCESS`].
    pub fn new(shutdown: Shutdown) -> Self {
        let problems = BTreeMap::from([(Self::PROCESS.to_owned(), "starting")]);
        Self {
            shutdown,
            heartbeats: Mutex::default(),
            problems: Mutex::new(problems),
            consumers: Mutex::default(),
            relay_stalls: Mutex::default(),
            ignored_until: Mutex::default(),
            outboxes: Mutex::default(),
        }
    }

    /// The part name of the process itself.
    pub const PROCESS: &str = "process";

    /// Records why a part is not ready, or `None` if it is ready.
    pub fn report(&self, part: &str, problem: Option<&'static str>) {
        let mut problems = lock(&self.problems);
        match problem {
            Some(why) => problems.insert(part.to_owned(), why),
            None => problems.remove(part),
        };
    }

    /// Ignores the problems of `part` for [`RECONNECT_AFTER_PAUSE`]. The caller repeats this while the pause lasts.
    pub(crate) fn ignore_while_paused(&self, part: String) {
        lock(&self.ignored_until).insert(part, Instant::now() + RECONNECT_AFTER_PAUSE);
    }

    /// Returns the observer of a consumer that [`Self::watch`] has registered.
    pub(crate) fn observer(&self, consumer: &str) -> Option<Arc<MeasuredConsumer>> {
        lock(&self.consumers).get(&consumer_part(consumer)).cloned()
    }

    /// Makes the process unready while messages wait and this consumer makes no progress.
    pub fn watch(&self, consumer: &str, observer: MeasuredConsumer) -> Arc<MeasuredConsumer> {
        let observer = Arc::new(observer);
        lock(&self.consumers).insert(consumer_part(consumer), Arc::clone(&observer));
        observer
    }

    /// Makes the process unready while the claims or settles of this outbox's relay keep failing.
    pub(crate) fn watch_stalls(&self, outbox: &str, stalls: Arc<Stalls>) {
        lock(&self.relay_stalls).insert(format!("relay of {outbox}"), stalls);
    }

    /// Replaces the [`Outboxes`] at the start or after a reload, and forgets those that were removed.
    pub(crate) fn set_outboxes(
        &self,
        databases: BTreeMap<String, String>,
        consumer_database: Option<&'static str>,
    ) {
        let mut outboxes = lock(&self.outboxes);
        let removed = outboxes.databases.keys().filter(|name| !databases.contains_key(*name));
        removed.for_each(|name| self.forget_outbox(name));
        *outboxes = Outboxes { databases, consumer_database };
    }

    /// Clears the problems of an outbox's table and relay. Its database may still serve others.
    pub(crate) fn forget_outbox(&self, outbox: &str) {
        for part in table_and_relay_parts(outbox) {
            self.report(&part, None);
            lock(&self.relay_stalls).remove(&part);
        }
    }

    pub fn has_started(&self) -> bool {
        !lock(&self.problems).contains_key(Self::PROCESS)
    }

    /// Runs `work`, and records heartbeats in the same task. They continue while `work` awaits, however long, and
    /// stop if it blocks its thread or panics.
    pub async fn with_heartbeat<T>(&self, name: String, work: impl Future<Output = T>) -> T {
        let heartbeat = Heartbeat { health: self, task: name };
        let mut work = pin!(work);
        let mut heartbeats = interval(HEARTBEAT);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                ended = &mut work => return ended,
                now = heartbeats.tick() => drop(lock(&self.heartbeats).insert(heartbeat.task.clone(), now)),
            }
        }
    }

    /// Describes each task that has missed its heartbeats.
    pub fn stuck(&self) -> Vec<String> {
        into_lines(self.stuck_tasks())
    }

    fn stuck_tasks(&self) -> Vec<PartProblem> {
        let heartbeats = lock(&self.heartbeats);
        let silent_for = heartbeats.iter().map(|(name, last)| (name, last.elapsed()));
        let stuck = silent_for.filter(|(_, silent_for)| *silent_for > STUCK_AFTER);
        stuck
            .map(|(name, silent_for)| {
                PartProblem::new(name, &format!("no heartbeat for {} s", silent_for.as_secs()))
            })
            .collect()
    }

    /// Calls `visit` with each outbox's name, and with whether it is stalled: the process is starting, or the
    /// outbox's database, table or relay fails.
    pub(crate) fn for_each_outbox(&self, visit: impl Fn(&str, bool)) {
        // The lock keeps a reload from removing an outbox during its visit.
        for (outbox, database) in &lock(&self.outboxes).databases {
            let [table, relay] = table_and_relay_parts(outbox);
            visit(
                outbox,
                [Self::PROCESS, database, &table, &relay].into_iter().any(|part| self.is_failing(part)),
            );
        }
    }

    /// Returns whether the consumer, its database, its broker or its queue fails. A paused consumer is not stalled.
    pub(crate) fn is_consumer_stalled(
        &self,
        ConsumerConfig { consumer, source, .. }: &ConsumerConfig,
    ) -> bool {
        let queue = queue_part(consumer.name());
        let own = consumer_part(consumer.name());
        let broker = broker_part(source.as_str());
        !self.is_ignored(&queue)
            && [Self::PROCESS, HOME, &broker, &queue, &own].into_iter().any(|part| self.is_failing(part))
    }

    /// Judges one part for `consign_stalled`. Unlike in [`Self::unready`], a consumer does not count if it only
    /// keeps retrying a single parked message.
    fn is_failing(&self, part: &str) -> bool {
        let has_problem = lock(&self.problems).contains_key(part);
        let is_stuck = lock(&self.heartbeats).get(part).is_some_and(|last| last.elapsed() > STUCK_AFTER);
        let relay_fails = lock(&self.relay_stalls).get(part).is_some_and(|stalls| stalls.current().is_some());
        let consumer_fails = lock(&self.consumers).get(part).is_some_and(|it| it.is_unable_to_work());
        has_problem || is_stuck || relay_fails || consumer_fails
    }

    fn is_ignored(&self, part: &str) -> bool {
        lock(&self.ignored_until).get(part).is_some_and(|until| *until >= Instant::now())
    }

    /// Divides the reported problems and the relays' stalls. A problem of an outbox's table, relay or database is
    /// `unserved` if another outbox works, unless consumers need that database.
    fn split_problems(&self) -> ProblemLines {
        let mut problems: Vec<(String, String)> =
            lock(&self.problems).iter().map(|(part, why)| (part.clone(), (*why).to_owned())).collect();
        problems.retain(|(part, _)| !self.is_ignored(part));
        problems.extend(
            lock(&self.relay_stalls).iter().filter_map(|(part, it)| Some((part.clone(), it.current()?))),
        );

        let failing: BTreeSet<&str> = problems.iter().map(|(part, _)| part.as_str()).collect();
        let Outboxes { databases, consumer_database } = &*lock(&self.outboxes);
        let mut failing_outbox_parts = BTreeSet::new();
        let mut has_working_outbox = false;
        for (outbox, database) in databases {
            let parts = table_and_relay_parts(outbox).into_iter().chain([database.clone()]);
            let parts: Vec<String> = parts.filter(|part| failing.contains(part.as_str())).collect();
            has_working_outbox |= parts.is_empty();
            failing_outbox_parts.extend(parts);
        }
        let stops_only_some_outboxes = |part: &String| {
            has_working_outbox
                && failing_outbox_parts.contains(part)
                && Some(part.as_str()) != *consumer_database
        };

        let mut lines = ProblemLines { unready: Vec::new(), unserved: Vec::new() };
        for (part, why) in &problems {
            let list = if stops_only_some_outboxes(part) { &mut lines.unserved } else { &mut lines.unready };
            list.push(PartProblem::new(part, why));
        }
        lines
    }

    /// Returns the problems of the outboxes that the process cannot serve, while it serves others.
    pub(crate) fn unserved(&self) -> Vec<String> {
        into_lines(self.split_problems().unserved)
    }

    /// Returns the reasons why the process is not ready.
    pub fn unready(&self) -> Vec<String> {
        into_lines(self.unready_parts())
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.shutdown.clone().requested().now_or_never().is_some()
    }

    /// Like [`Self::unready`], with the part of each reason.
    pub(crate) fn unready_parts(&self) -> Vec<PartProblem> {
        let mut unready = self.split_problems().unready;
        if self.is_draining() {
            unready.push(PartProblem::new(Self::PROCESS, "draining"));
        }
        for (part, consumer) in lock(&self.consumers).iter() {
            unready.extend(consumer.stall().map(|why| PartProblem::new(part, &why)));
        }
        unready.extend(self.stuck_tasks());
        unready
    }
}

/// Returns the part names of an outbox's table and of its relay.
fn table_and_relay_parts(outbox: &str) -> [String; 2] {
    [format!("outbox {outbox}"), format!("relay of {outbox}")]
}

#[cfg(test)]
mod tests {
    use consign::shutdown::shutdown;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_loop_that_panicked_is_stuck_and_one_that_waits_or_has_ended_is_not() {
        let (_trigger, shutdown) = shutdown();
        let health = Arc::new(Health::new(shutdown));
        let run = |name: &str, work: futures_util::future::BoxFuture<'static, ()>| {
            let health = Arc::clone(&health);
            let name = name.to_owned();
            tokio::spawn(async move { health.with_heartbeat(name, work).await })
        };
        run("relay a", std::future::pending().boxed());
        run("relay b", async {}.boxed()).await.unwrap();
        let panicked = async {
            sleep(HEARTBEAT * 3).await;
            panic!("a broken invariant");
        };
        run("relay c", panicked.boxed()).await.unwrap_err();
        assert_eq!(health.stuck(), Vec::<String>::new(), "the last heartbeat is recent");

        sleep(STUCK_AFTER + HEARTBEAT * 2).await;

        assert!(
            matches!(&health.stuck()[..], [only] if only.starts_with("relay c: ")),
            "{:?}",
            health.stuck()
        );
    }

    #[test]
    fn a_process_is_ready_while_it_serves_some_outbox() {
        let (_trigger, shutdown) = shutdown();
        let health = Health::new(shutdown);
        health.report(Health::PROCESS, None);
        let databases = [("a", "store"), ("b", "outbox.b")].map(|(name, store)| (name.into(), store.into()));
        health.set_outboxes(databases.clone().into(), None);

        health.report("store", Some("is unavailable"));
        assert_eq!((health.unready(), health.unserved()), (vec![], vec!["store: is unavailable".into()]));
        health.report("relay of b", Some("is starting"));
        assert_eq!(health.unready(), ["relay of b: is starting", "store: is unavailable"]);

        health.report("relay of b", None);
        health.set_outboxes(databases.into(), Some("store"));
        assert_eq!(health.unready(), ["store: is unavailable"], "consumers need this database");
    }

    #[test]
    fn a_problem_is_reported_until_it_is_cleared() {
        let (trigger, shutdown) = shutdown();
        let health = Health::new(shutdown);
        assert_eq!(health.unready(), ["process: starting"]);

        health.report(Health::PROCESS, None);
        health.report("store", Some("is unavailable"));
        assert_eq!(health.unready(), ["store: is unavailable"]);
        health.report("store", None);
        assert_eq!(health.unready(), Vec::<String>::new());
        trigger.request();

        assert_eq!(health.unready(), ["process: draining"]);
    }
}
