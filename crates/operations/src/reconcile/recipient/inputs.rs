//! Hashes the settings that decide which events a [`Recipient`], a consumer or push handler, expects, and under
//! which key.
//!
//! Events that were sent under other settings cannot be judged, so continuous verification restarts when this hash
//! changes. Unrelated routes are left out, so that adding one restarts nothing.
//!
//! The hash is stored. So a change to what this file hashes, or in which order, restarts every verification.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use consign_config::{Config, has_tag_column};
use consign_core::route::{Route, Rule};

use super::{Recipient, RecipientRole};
use crate::places::{Receiver, Sender, outbox_header};
use crate::reach::{self, Reach};

impl Recipient {
    /// Returns a number that changes if earlier events can no longer be judged by the current configs.
    pub fn inputs_digest(&self, senders: &[Sender]) -> u64 {
        let mut hasher = DefaultHasher::new();
        // The config key `applied` says where another program records its events.
        self.applied().hash(&mut hasher);
        if let Some(inbox) = self.config().applied_inbox(self.consumer()) {
            inbox.hash(&mut hasher);
        }
        if let Some(Receiver { config, consumer, .. }) = self.receiver() {
            (&consumer.source, &consumer.queue, &consumer.events).hash(&mut hasher);
            consumer.consumer.key().as_str().hash(&mut hasher);
            config.written.hash_bindings(consumer.source.as_str(), &consumer.queue, &mut hasher);
        }
        // A set, because the shards of a service have the same routes.
        let mut routes = BTreeSet::new();
        for sender in senders.iter().filter(|sender| self.reads_from(sender)) {
            // Whether messages have the header `consign-outbox`, which a business key can include.
            let names_outbox = outbox_header(&sender.config, &sender.outbox.name).is_some();
            for (position, rule) in self.deciding_rules(&sender.config).into_iter().enumerate() {
                routes.insert((&sender.neighbour, names_outbox, position, rule));
            }
        }
        routes.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the event type and route key of each rule that may lead to the recipient. A rule that takes events away
    /// from one of them is listed without a key.
    fn deciding_rules<'c>(&self, producer: &'c Config) -> Vec<(&'c str, Option<String>)> {
        let listed = self.receiver().map_or(&[][..], |receiver| receiver.consumer.events.as_slice());
        let is_wanted = |rule: &&Rule| listed.is_empty() || listed.iter().any(|name| rule.takes(name));
        // The first matching rule applies, so a rule can take events only from later ones. Hence the reverse order.
        let mut later_rules_to_recipient: Vec<&Rule> = Vec::new();
        let mut deciding = Vec::new();
        for rule in producer.routes.rules().iter().rev().filter(is_wanted) {
            if self.may_get(producer, rule) {
                later_rules_to_recipient.push(rule);
                deciding.push((rule.event_type.as_str(), Some(rule.key.to_string())));
            } else if later_rules_to_recipient
                .iter()
                .any(|it| it.takes(&rule.event_type) || rule.takes(&it.event_type))
            {
                deciding.push((rule.event_type.as_str(), None));
            }
        }
        deciding
    }

    /// Returns whether any event that the rule routes can reach the recipient.
    fn may_get(&self, producer: &Config, rule: &Rule) -> bool {
        let receiver: &Receiver = match &self.role {
            RecipientRole::Consumer(receiver, _) => receiver,
            RecipientRole::Handler(handler) => {
                return producer.direct_destination(&handler.consumer) == Some(&rule.destination);
            }
        };
        // Fill in the route key as far as the rule alone allows. If a placeholder remains, any queue may get the
        // event.
        let is_pattern = rule.prefix().is_some();
        let template = rule.key.to_string();
        let key = if is_pattern { template } else { template.replace("{event_type}", &rule.event_type) };
        let route = Route { destination: rule.destination.clone(), key };
        let queue = &receiver.consumer.queue;
        let source = receiver.config.destinations.get(&receiver.consumer.source);
        source.filter(|_| reach::is_source(producer, &route, receiver)).is_some_and(|source| {
            // A group may select some of the rule's events by their tags.
            let has_many_tags = is_pattern || has_tag_column(&producer.outboxes);
            let depends_on_event = route.key.contains('{')
                || has_many_tags && source.topic_of(queue) == Some(route.key.as_str());
            depends_on_event || !matches!(source.reach(&route.key, &rule.event_type, queue), Reach::Misses)
        })
    }
}
