//! Shows the pauses that this process knows in its metrics, and keeps them from failing its readiness check.
//!
//! An operator pauses a destination or a consumer with `consign pause`. Its gauge then has the age of the pause in
//! seconds. A paused consumer leaves its queue without a reader, which would otherwise make the process unready.

use std::sync::Arc;
use std::time::Duration;

use consign::metrics::catalog::{CONSUMER_PAUSED, DESTINATION_PAUSED};
use consign_config::parts::Store;
use consign_operations::pause::{self, Pausable};
use consign_operations::readiness::queue_part;
use tokio::task::JoinSet;

use crate::{Dashboard, Part};

impl Dashboard {
    /// Spawns the tasks that copy the pauses of this process's destinations and consumers into gauges. They
    /// read the pauses that `store` already polls, and run no query of their own.
    pub fn follow_pauses(self: &Arc<Self>, store: &Store, part: Part, tasks: &mut JoinSet<()>) {
        let kinds = [
            (part.watches_outboxes, Pausable::Destination, DESTINATION_PAUSED),
            (part.watches_inbox, Pausable::Consumer, CONSUMER_PAUSED),
        ];
        let config = self.latest_config();
        for (_, kind, metric) in kinds.into_iter().filter(|(is_watched, ..)| *is_watched) {
            // Each database that stores pauses of this kind has its own list.
            let pause_lists = store.pause_places(&config, kind);
            let pause_lists: Vec<_> =
                pause_lists.into_iter().map(|(outbox, _)| store.pauses(outbox)).collect();

            let dashboard = Arc::clone(self);
            tasks.spawn(async move {
                let Self { config, registry, health, .. } = &*dashboard;
                loop {
                    for name in pause::names(config, kind) {
                        // A consumer is also stopped by the pause of another consumer on its queue.
                        let together = pause::together(config, kind, name);
                        let pauses = pause_lists
                            .iter()
                            .flat_map(|pause_list| together.iter().filter_map(|it| pause_list.of(kind, it)));
                        let oldest = pauses.max_by_key(|pause| pause.age);

                        // At least 1, because 0 means that nothing is paused.
                        let seconds = oldest.as_ref().map(|pause| pause.age.as_secs_f64().max(1.0));
                        if seconds.is_some() && kind == Pausable::Consumer {
                            health.ignore_while_paused(queue_part(name));
                        }
                        // The gauge stays unknown until a database has answered.
                        let not_paused =
                            pause_lists.iter().any(consign::pause::Pauses::are_known).then_some(0.0);
                        let gauge = registry.gauge(metric, &[(kind.word(), name)]);
                        gauge.set(seconds.or(not_paused));
                    }
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            });
        }
    }
}
