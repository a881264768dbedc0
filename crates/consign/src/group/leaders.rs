//! Spreads the leaderships of several outboxes evenly over the processes that relay them.
//!
//! Each process announces in `consign_process` how many of the outboxes it leads. A process above its share resigns
//! from the surplus, as it would at a shutdown. Only the leader lease decides who may publish, so a wrong count can
//! cost a handover, but no event.
//!
//! The *share* is the number of outboxes divided by the number of processes, rounded up. Processes compare counts
//! only within their *group*: those with the same list of outbox names, which each announces as a hash.

use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use consign_core::ports::StoreError;
use consign_store::outbox::exclusive::{is_leader, yield_leadership};
use consign_store::{Database, ExclusiveOutbox};
use tokio::time::{Instant, sleep};

use crate::problems::new_reporter;
use crate::wakeup::Wakeup;

/// Starts the subject of an announcement. The process's id follows.
const SUBJECT: &str = "leaders ";
const INTERVAL: Duration = Duration::from_secs(2);
const ANNOUNCEMENT_LIFETIME: Duration = Duration::from_secs(7);
/// How long a process leaves a lease to the others, which bounds the delay of events if none takes it.
const YIELD_FOR: Duration = Duration::from_secs(6);
/// The pause between two attempts to hand outboxes over doubles within these bounds while no other process takes one.
const PAUSE_MIN: Duration = Duration::from_secs(8);
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// An outbox that has a leader.
pub struct LedOutbox {
    /// The outbox's name in the config.
    pub name: String,
    /// The outbox as its relay uses it.
    pub outbox: ExclusiveOutbox,
    /// Wakes its relay.
    pub wakeup: Wakeup,
}

/// Balances the leaderships of `outboxes` with the processes that have the same outboxes. They must also have the
/// same `home`, the database with the table `consign_process`.
pub async fn share_leaderships(home: &Database, outboxes: &[LedOutbox]) -> Infallible {
    let process = new_reporter();
    let mut names = DefaultHasher::new();
    for outbox in outboxes {
        outbox.name.hash(&mut names);
    }
    let group = format!("{:x}\n", names.finish());

    let mut handovers = Handovers::new(Instant::now());
    loop {
        let (led, others): (Vec<_>, Vec<_>) = outboxes.iter().partition(|it| is_leader(&it.outbox));
        match exchange_counts(home, &process, &group, led.len()).await {
            Ok(counts) => {
                let share = outboxes.len().div_ceil(counts.len() + 1);
                // Another process is about to resign from an outbox, or some outbox has no leader.
                let is_unbalanced = counts.iter().any(|count| *count > share)
                    || counts.iter().sum::<usize>() + led.len() < outboxes.len();
                if led.len() < share && is_unbalanced {
                    // A standby tries to become the leader whenever it claims.
                    for standby in others {
                        standby.wakeup.wake();
                    }
                }

                let surplus = handovers.due(Instant::now(), led.len().saturating_sub(share));
                // Each attempt begins at another outbox, because the others may be unable to serve some.
                for LedOutbox { name, outbox, .. } in led.iter().cycle().skip(handovers.offered).take(surplus)
                {
                    tracing::info!(
                        outbox = name,
                        "handing the outbox over to a relay that leads fewer outboxes"
                    );
                    yield_leadership(outbox, YIELD_FOR);
                }
            }
            Err(error) => tracing::debug!(%error, "cannot compare leaderships with other relays"),
        }

        sleep(INTERVAL).await;
    }
}

/// Announces how many outboxes this process leads, and returns the counts of the others.
async fn exchange_counts(
    home: &Database,
    process: &str,
    group: &str,
    led: usize,
) -> Result<Vec<usize>, StoreError> {
    let own = format!("{SUBJECT}{process}");
    home.hold(&own, process, &format!("{group}{led}"), ANNOUNCEMENT_LIFETIME).await?;
    let others = home.held().await?.into_iter().filter(|(it, _)| it.starts_with(SUBJECT) && *it != own);
    Ok(others.filter_map(|(_, facts)| facts.strip_prefix(group)?.parse().ok()).collect())
}

/// Decides when to hand outboxes over.
struct Handovers {
    /// The earliest time of the next attempt.
    next: Instant,
    pause: Duration,
    /// The surplus at the last attempt, unless it has been zero since.
    last_surplus: usize,
    /// The number of outboxes that were offered so far.
    offered: usize,
}

impl Handovers {
    fn new(now: Instant) -> Self {
        // The announcement of a process that has just stopped must expire first.
        Self { next: now + ANNOUNCEMENT_LIFETIME, pause: PAUSE_MIN, last_surplus: 0, offered: 0 }
    }

    /// Returns how many outboxes to hand over now.
    fn due(&mut self, now: Instant, surplus: usize) -> usize {
        if now < self.next {
            return 0;
        }
        let was_futile = self.last_surplus > 0 && surplus >= self.last_surplus;
        self.last_surplus = surplus;
        self.pause = if was_futile { (2 * self.pause).min(PAUSE_MAX) } else { PAUSE_MIN };
        if surplus > 0 {
            self.next = now + self.pause;
            self.offered += surplus;
        }
        surplus
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a process hands outboxes over, given its surplus after each attempt.
    fn attempts(surpluses: &[usize]) -> Vec<u64> {
        let start = Instant::now();
        let mut handovers = Handovers::new(start);
        let mut seconds = Vec::new();
        for second in 0..200 {
            let surplus = surpluses.get(seconds.len()).copied().unwrap_or(0);
            if handovers.due(start + Duration::from_secs(second), surplus) > 0 {
                seconds.push(second);
            }
        }
        seconds
    }

    #[test]
    fn handovers_slow_down_only_while_no_other_process_takes_an_outbox() {
        assert_eq!(attempts(&[8, 4, 1]), [7, 15, 23]);
        assert_eq!(attempts(&[8, 8, 8, 8, 2, 1]), [7, 15, 31, 63, 127, 135]);
    }
}
