//! Allows one in-flight message per *message group*, the ordering key of RocketMQ's FIFO messages. The destination
//! takes a [`GroupTurn`] from [`MessageGroups::enter`] before it sends such a message, and ends the turn with the
//! result.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

/// The message groups that have an in-flight or waiting message.
///
/// RocketMQ guarantees FIFO order only if each message is sent after the previous one is confirmed. When a
/// message is not confirmed, the messages waiting behind it fail without being sent, so that they cannot
/// overtake its retry. The relay then decides which event is next: in ordered mode it publishes an
/// aggregate's next event only after the previous one is settled.
#[derive(Clone, Debug, Default)]
pub(super) struct MessageGroups(Arc<Mutex<HashMap<String, GroupGate>>>);

/// The state of one message group.
#[derive(Debug, Default)]
struct GroupGate {
    /// The number of in-flight and waiting messages.
    members: usize,
    /// Counts the turns that ended without a confirmation. If it grows while a message waits, a predecessor has
    /// failed.
    failures: u64,
    /// Held during a send. The mutex is fair, so messages get it in the order in which they asked.
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocked {
    PredecessorFailed,
    /// Earlier messages were still in flight at the deadline.
    TimedOut,
}

/// Permission to send one message of a group.
#[derive(Debug)]
pub(super) struct GroupTurn {
    membership: Membership,
    confirmed: bool,
    _lock: OwnedMutexGuard<()>,
}

impl GroupTurn {
    /// Ends the turn. A turn that is dropped without this call counts as unconfirmed.
    pub fn end(mut self, confirmed: bool) {
        self.confirmed = confirmed;
    }
}

impl Drop for GroupTurn {
    fn drop(&mut self) {
        if !self.confirmed {
            self.membership.with(|gate| gate.failures += 1);
        }
    }
}

/// Keeps the group's gate alive while a message is in flight or waiting.
#[derive(Debug)]
struct Membership {
    groups: MessageGroups,
    name: String,
}

impl Membership {
    fn with<T>(&self, act: impl FnOnce(&mut GroupGate) -> T) -> T {
        act(self.groups.lock().get_mut(&self.name).expect("a gate exists while it has members"))
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        let mut groups = self.groups.lock();
        let gate = groups.get_mut(&self.name).expect("a gate exists while it has members");
        gate.members -= 1;
        if gate.members == 0 {
            groups.remove(&self.name);
        }
    }
}

impl MessageGroups {
    /// Waits until the earlier messages of the group have completed.
    pub async fn enter(&self, group: &str, deadline: Instant) -> Result<GroupTurn, Blocked> {
        let (membership, turn, failures) = {
            let mut groups = self.lock();
            let gate = groups.entry(group.to_owned()).or_default();
            gate.members += 1;
            let membership = Membership { groups: self.clone(), name: group.to_owned() };
            (membership, Arc::clone(&gate.turn), gate.failures)
        };
        let turn = timeout_at(deadline, turn.lock_owned()).await.map_err(|_| Blocked::TimedOut)?;
        if membership.with(|gate| gate.failures) != failures {
            return Err(Blocked::PredecessorFailed);
        }
        Ok(GroupTurn { membership, confirmed: false, _lock: turn })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, GroupGate>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(5)
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_of_a_group_waits_until_the_previous_one_is_confirmed() {
        let groups = MessageGroups::default();
        let first = groups.enter("order:1", soon()).await.unwrap();
        let mut second = Box::pin(groups.enter("order:1", soon()));
        let other = groups.enter("order:2", soon()).await;

        assert!(other.is_ok(), "another group does not wait");
        assert!(poll_once(second.as_mut()).await.is_none());
        first.end(true);
        assert!(second.await.is_ok());
    }

    /// Consumers can see the order 1, 2, 1 only if message 2 is sent before message 1 is settled.
    #[tokio::test(start_paused = true)]
    async fn an_unconfirmed_message_fails_only_the_messages_already_waiting() {
        let groups = MessageGroups::default();
        for dropped in [false, true] {
            let first = groups.enter("order:1", soon()).await.unwrap();
            let mut second = Box::pin(groups.enter("order:1", soon()));
            let mut third = Box::pin(groups.enter("order:1", soon()));
            assert!(poll_once(second.as_mut()).await.is_none() && poll_once(third.as_mut()).await.is_none());

            if dropped {
                drop(first);
            } else {
                first.end(false);
            }

            assert_eq!(second.await.unwrap_err(), Blocked::PredecessorFailed);
            assert_eq!(third.await.unwrap_err(), Blocked::PredecessorFailed);
            assert!(
                groups.enter("order:1", soon()).await.is_ok(),
                "a message that arrives later may be sent"
            );
        }
        assert!(groups.lock().is_empty(), "an empty group is removed");
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_behind_a_slow_one_fails_at_its_deadline() {
        let groups = MessageGroups::default();
        let _first = groups.enter("order:1", soon()).await.unwrap();

        assert_eq!(groups.enter("order:1", soon()).await.unwrap_err(), Blocked::TimedOut);
    }

    async fn poll_once<F: Future + Unpin>(future: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            output = future => Some(output),
            () = std::future::ready(()) => None,
        }
    }
}
