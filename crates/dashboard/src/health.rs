//! Whether the process lives, and whether it can do its work. The first fails only for what a restart heals.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign::metrics::consumed::MeasuredConsumer;
use consign::shutdown::Shutdown;
use futures_util::FutureExt;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::lock;

/// How often a loop shows that it turns.
const TURN: Duration = Duration::from_secs(1);
/// A loop that has not turned for so long is stuck, or has panicked.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// What each part of the process last said.
pub struct Health {
    shutdown: Shutdown,
    /// When each loop turned last.
    turns: Mutex<BTreeMap<String, Instant>>,
    /// What is not ready, and why.
    hindrances: Mutex<BTreeMap<String, &'static str>>,
    /// The consumers whose progress counts, by their part.
    consumers: Mutex<BTreeMap<String, Arc<MeasuredConsumer>>>,
}

impl Health {
    /// A process that starts.
    pub fn new(shutdown: Shutdown) -> Self {
        let hindrances = BTreeMap::from([(Self::PROCESS.to_owned(), "starts")]);
        Self {
            shutdown,
            turns: Mutex::default(),
            hindrances: Mutex::new(hindrances),
            consumers: Mutex::default(),
        }
    }

    /// The part that is the process itself.
    pub const PROCESS: &str = "process";

    /// Says what keeps a part from being ready, or that nothing does.
    pub fn tell(&self, part: &str, hindrance: Option<&'static str>) {
        let mut hindrances = lock(&self.hindrances);
        match hindrance {
            Some(why) => hindrances.insert(part.to_owned(), why),
            None => hindrances.remove(part),
        };
    }

    /// Makes the process unready while this consumer makes no progress although messages wait. Returns the observer, for the
    /// consumer's runtime.
    pub fn watch(&self, consumer: &str, observer: MeasuredConsumer) -> Arc<MeasuredConsumer> {
        let observer = Arc::new(observer);
        lock(&self.consumers).insert(format!("consumer {consumer}"), Arc::clone(&observer));
        observer
    }

    /// Whether the process has begun its work.
    pub fn has_started(&self) -> bool {
        !lock(&self.hindrances).contains_key(Self::PROCESS)
    }

    /// Runs a loop, and watches that its task turns.
    pub async fn turning<T>(&self, name: String, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        let mut turns = interval(TURN);
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                ended = &mut work => {
                    lock(&self.turns).remove(&name);
                    return ended;
                }
                now = turns.tick() => drop(lock(&self.turns).insert(name.clone(), now)),
            }
        }
    }

    /// The loops that do not turn.
    pub fn stuck(&self) -> Vec<String> {
        let turns = lock(&self.turns);
        let still = turns.iter().map(|(name, turned)| (name, turned.elapsed()));
        let stuck = still.filter(|(_, still)| *still > STUCK_AFTER);
        stuck.map(|(name, still)| format!("{name}: has not turned for {} s", still.as_secs())).collect()
    }

    /// What is not ready.
    pub fn unready(&self) -> Vec<String> {
        let mut unready: Vec<String> =
            lock(&self.hindrances).iter().map(|(part, why)| format!("{part}: {why}")).collect();
        if self.shutdown.clone().requested().now_or_never().is_some() {
            unready.push(format!("{}: drains", Self::PROCESS));
        }
        for (part, consumer) in lock(&self.consumers).iter() {
            unready.extend(consumer.stall().map(|why| format!("{part}: {why}")));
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
            let (health, name) = (Arc::clone(&health), name.to_owned());
            tokio::spawn(async move { health.turning(name, work).await })
        };
        run("relay a", std::future::pending().boxed());
        run("relay b", async {}.boxed()).await.unwrap();
        let panicked = async {
            sleep(TURN * 3).await;
            panic!("a broken invariant");
        };
        run("relay c", panicked.boxed()).await.unwrap_err();
        assert_eq!(health.stuck(), Vec::<String>::new(), "it turned a moment ago");

        sleep(STUCK_AFTER + TURN * 2).await;

        assert!(
            matches!(&health.stuck()[..], [only] if only.starts_with("relay c: ")),
            "{:?}",
            health.stuck()
        );
    }

    #[test]
    fn whatever_hinders_the_process_is_told_until_it_is_gone() {
        let (trigger, shutdown) = shutdown();
        let health = Health::new(shutdown);
        assert_eq!(health.unready(), ["process: starts"]);

        health.tell(Health::PROCESS, None);
        health.tell("store", Some("is away"));
        assert_eq!(health.unready(), ["store: is away"]);
        health.tell("store", None);
        assert_eq!(health.unready(), Vec::<String>::new());
        trigger.request();

        assert_eq!(health.unready(), ["process: drains"]);
    }
}
