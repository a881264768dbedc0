//! Maintains a topic's *layout*, the list of queues over which its keys are spread. Any change to that list moves
//! most keys to other queues, where their events can overtake unconsumed ones. So the layout may keep a broker that
//! is gone from the *route*, the list that a name server reports now. The keys of that broker then wait for it.
//!
//! A *key* is the hash of an event's aggregate id. A *fixed* route has a configured list of brokers, which includes
//! those that are down. `cluster.rs` updates the layout after each lookup of a route.

use consign_core::finding::Finding;
use consign_rocketmq::classic::route::{BrokerQueues, PublishRoute};

use super::{KeyMoves, KeyPlacement};

impl KeyPlacement {
    /// Returns the layout that follows `known` when a name server reports `route`.
    pub(super) fn next_layout(
        &self,
        topic: &str,
        known: Option<&PublishRoute>,
        mut route: PublishRoute,
    ) -> PublishRoute {
        if let Some(list) = self.fixed.get(topic) {
            return route.fixed_to(list);
        }
        if route.is_fixed {
            return route;
        }
        // Drop the brokers that take no writes. If keys must never move, put those of the previous layout back
        // without a master, so that their queues keep their places.
        route.brokers.retain(|broker| broker.master.is_some());
        if self.moves == KeyMoves::Never
            && let Some(known) = known
        {
            for broker in &known.brokers {
                if route.master_of(&broker.name).is_none() {
                    route.brokers.push(BrokerQueues { master: None, ..broker.clone() });
                }
            }
            route.brokers.sort_by(|one, other| one.name.cmp(&other.name));
        }
        route
    }

    /// Warns if a topic is on several brokers and has no fixed route, so that the loss of one broker can move keys.
    /// `KeyMoves::OnFailure` promises no order, and gets no warning.
    pub(in crate::rocketmq) fn check_listed(&self, topic: &str, route: &PublishRoute) -> Option<Finding> {
        let relay = match self.moves {
            KeyMoves::OnFailure => return None,
            KeyMoves::WithRoute => "while one is down, the relay",
            KeyMoves::Never => "a relay that starts while one is down does not know of it, and",
        };
        let names: Vec<&str> = route.brokers.iter().map(|broker| broker.name.as_str()).collect();
        (!route.is_fixed && names.len() > 1).then(|| {
            Finding::warning(
                "topic-brokers-unlisted",
                format!("topic {topic:?}"),
                format!("is on several brokers: {relay} sends keys to other queues, which can reorder their events"),
                format!("write brokers = {names:?} in the topic"),
            )
        })
    }
}

/// Numbers the queues of all brokers consecutively, and returns the broker and the queue id at `index` modulo their
/// total. Returns `None` if there is no queue.
pub(super) fn select<'a>(
    brokers: impl Iterator<Item = &'a BrokerQueues> + Clone,
    index: u32,
) -> Option<(&'a str, u32)> {
    let total = brokers.clone().fold(0, |total: u32, broker| total.saturating_add(broker.queues));
    let mut queue_id = index.checked_rem(total)?;
    for broker in brokers {
        if queue_id < broker.queues {
            return Some((&broker.name, queue_id));
        }
        queue_id -= broker.queues;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(names: &[&str]) -> PublishRoute {
        let broker =
            |name: &&str| BrokerQueues { name: (*name).into(), queues: 4, master: Some(format!("{name}:1")) };
        PublishRoute { brokers: names.iter().map(broker).collect(), is_fixed: false }
    }

    #[test]
    fn a_key_leaves_a_missing_broker_only_if_it_need_not_wait() {
        let both = route(&["a", "b"]);
        let fixed = [("t".to_owned(), vec![("a".to_owned(), 4), ("b".to_owned(), 4)])].into();
        let cases = [
            (KeyPlacement::default(), Some(&both), "b"),
            (KeyPlacement { moves: KeyMoves::Never, ..KeyPlacement::default() }, Some(&both), "a"),
            (KeyPlacement { moves: KeyMoves::OnFailure, fixed }, None, "a"),
        ];
        for (placement, known, broker) in cases {
            let during = placement.next_layout("t", known, route(&["b"]));
            let after = placement.next_layout("t", Some(&during), both.clone());

            assert_eq!(select(during.brokers.iter(), 9), Some((broker, 1)));
            assert_eq!(select(during.brokers.iter(), 14), Some(("b", 2)));
            assert_eq!(during.master_of("a"), None);
            assert_eq!(after.brokers, both.brokers);
        }
    }

    #[test]
    fn a_topic_without_write_queues_has_no_queue_for_a_key() {
        assert_eq!(select(route(&[]).brokers.iter(), 9), None);
    }
}
