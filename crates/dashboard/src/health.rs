//! Liveness and readiness. Liveness fails only for problems that a restart can fix.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::internal::Stalls;
use consign::metrics::consumed::MeasuredConsumer;
use consign::shutdown::Shutdown;
use futures_util::FutureExt;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::lock;

/// Interval between the heartbeats of a task.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// A task without a heartbeat for this long is stuck or has panicked.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// The last reported state of each part of the process.
pub struct Health {
    shutdown: Shutdown,
    /// The time of each task's last heartbeat.
    heartbeats: Mutex<BTreeMap<String, Instant>>,
    /// The parts that are not ready, with reasons.
    problems: Mutex<BTreeMap<String, &'static str>>,
    /// The consumers whose progress affects readiness, by part name.
    consumers: Mutex<BTreeMap<String, Arc<MeasuredConsumer>>>,
    /// The failing claims and settles of each relay, by part name.
    relays: Mutex<BTreeMap<String, Arc<Stalls>>>,
    /// The parts whose problems do not count, and until when.
    excused: Mutex<BTreeMap<String, Instant>>,
}

impl Health {
    pub fn new(shutdown: Shutdown) -> Self {
        let problems = BTreeMap::from([(Self::PROCESS.to_owned(), "starting")]);
        Self {
            shutdown,
            heartbeats: Mutex::default(),
            problems: Mutex::new(problems),
            consumers: Mutex::default(),
            relays: Mutex::default(),
            excused: Mutex::default(),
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

    /// Ignores the problems of a paused part, and gives it half a minute to reconnect after the last call.
    pub(crate) fn ignore_while_paused(&self, part: String) {
        lock(&self.excused).insert(part, Instant::now() + Duration::from_secs(30));
    }

    /// Makes the process unready while messages wait and this consumer makes no progress.
    pub fn watch(&self, consumer: &str, observer: MeasuredConsumer) -> Arc<MeasuredConsumer> {
        let observer = Arc::new(observer);
        lock(&self.consumers).insert(format!("consumer {consumer}"), Arc::clone(&observer));
        observer
    }

    /// Makes the process unready while the claims or settles of this outbox's relay keep failing.
    pub(crate) fn watch_stalls(&self, outbox: &str, stalls: Arc<Stalls>) {
        lock(&self.relays).insert(format!("relay of {outbox}"), stalls);
    }

    pub fn has_started(&self) -> bool {
        !lock(&self.problems).contains_key(Self::PROCESS)
    }

    /// Runs `work` and records heartbeats for its task.
    pub async fn with_heartbeat<T>(&self, name: String, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut heartbeats = interval(HEARTBEAT);
        heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                ended = &mut work => {
                    lock(&self.heartbeats).remove(&name);
                    return ended;
                }
                now = heartbeats.tick() => drop(lock(&self.heartbeats).insert(name.clone(), now)),
            }
        }
    }

    /// Describes each task that has missed its heartbeats.
    pub fn stuck(&self) -> Vec<String> {
        let heartbeats = lock(&self.heartbeats);
        let silent_for = heartbeats.iter().map(|(name, last)| (name, last.elapsed()));
        let stuck = silent_for.filter(|(_, silent_for)| *silent_for > STUCK_AFTER);
        stuck
            .map(|(name, silent_for)| format!("{name}: no heartbeat for {} s", silent_for.as_secs()))
            .collect()
    }

    /// Returns the reasons why the process is not ready.
    pub fn unready(&self) -> Vec<String> {
        let counts = |part: &str| lock(&self.excused).get(part).is_none_or(|until| *until < Instant::now());
        let mut unready: Vec<String> = lock(&self.problems)
            .iter()
            .filter(|(part, _)| counts(part))
            .map(|(part, why)| format!("{part}: {why}"))
            .collect();
        if self.shutdown.clone().requested().now_or_never().is_some() {
            unready.push(format!("{}: draining", Self::PROCESS));
        }
        for (part, consumer) in lock(&self.consumers).iter() {
            unready.extend(consumer.stall().map(|why| format!("{part}: {why}")));
        }
        for (part, stalls) in lock(&self.relays).iter() {
            unready.extend(stalls.current().map(|why| format!("{part}: {why}")));
        }
        unready.extend(self.stuck());
        unready
    }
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
