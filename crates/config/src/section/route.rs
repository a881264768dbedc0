//! `[[route]]`: maps event types to destinations.

use std::collections::BTreeMap;

use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};

use super::retry;
use crate::checker::Checker;
use crate::raw::RawRoute;

/// The retry policies that routes inherit.
pub struct Policies {
    pub relay: RetryPolicy,
    /// Only destinations with their own policy are listed.
    pub destinations: BTreeMap<DestinationName, RetryPolicy>,
    /// The policies of consumers with `push_to`, by the consumer's name.
    pub pushes: Vec<(String, RetryPolicy)>,
}

/// Validates every `[[route]]`. `names` lists the configured destinations.
pub fn read_routes(
    checker: &mut Checker<'_>,
    raw: Vec<RawRoute>,
    names: &[&str],
    policies: &Policies,
) -> RouteTable {
    let mut rules: Vec<Rule> = Vec::new();
    let mut earlier = EarlierRoutes::default();
    let mut optional_types = Vec::new();
    for (index, raw) in raw.into_iter().enumerate() {
        let key = format!("route[{index}]");
        let event_type_key = format!("{key}.event_type");
        let event_type =
            checker.required(&event_type_key, raw.event_type, "event_type = \"OrderPaid\", or \"*\"");
        if let Some(event_type) = &event_type {
            let covering = earlier.first_match(event_type).map(|position| &rules[position]);
            check_event_type(checker, &event_type_key, event_type, covering);
        }

        let destination_key = format!("{key}.destination");
        let destination = checker.required(&destination_key, raw.destination, "destination = \"NAME\"");
        if let Some(name) = &destination {
            checker.known_destination(&destination_key, name, names);
        }
        let choices = [("required", false), ("optional", true)];
        if checker.choice(&format!("{key}.subscribers"), &raw.subscribers, &choices) == Some(true) {
            optional_types.extend(event_type.clone());
        }

        let template = Template::parse(&raw.key);
        if let Err(problem) = &template {
            checker.reject(&format!("{key}.key"), problem);
        }
        let destination = destination.map(DestinationName::new);
        let retry = raw.retry.map(|part| {
            let own = destination.as_ref().and_then(|name| policies.destinations.get(name));
            let defaults = *own.unwrap_or(&policies.relay);
            retry::apply_overrides(checker, &format!("{key}.retry"), &part, defaults)
        });

        if let (Some(event_type), Some(destination), Ok(key)) = (event_type, destination, template) {
            earlier.add(&event_type, rules.len());
            rules.push(Rule { event_type, destination, key, retry });
        }
    }

    let table = RouteTable::new(rules, names.iter().map(|name| DestinationName::new(*name)).collect());
    let table = optional_types.iter().fold(table, |table, name| table.with_optional_subscribers(name));
    table.with_retry(policies.destinations.clone())
}

/// The positions of the routes that were read so far. It avoids comparing each pair of routes.
#[derive(Default)]
struct EarlierRoutes {
    by_type: BTreeMap<String, usize>,
    by_prefix: BTreeMap<String, usize>,
}

impl EarlierRoutes {
    fn add(&mut self, event_type: &str, position: usize) {
        let entry = match event_type.strip_suffix('*') {
            Some(prefix) => self.by_prefix.entry(prefix.to_owned()),
            None => self.by_type.entry(event_type.to_owned()),
        };
        entry.or_insert(position);
    }

    /// Returns the position of the first route that takes every event of this type or pattern.
    fn first_match(&self, event_type: &str) -> Option<usize> {
        let patterns = (0..=event_type.len()).filter_map(|end| self.by_prefix.get(event_type.get(..end)?));
        patterns.chain(self.by_type.get(event_type)).min().copied()
    }
}

fn check_event_type(checker: &mut Checker<'_>, key: &str, event_type: &str, covering: Option<&Rule>) {
    if event_type.find('*').is_some_and(|at| at + 1 < event_type.len()) {
        checker.reject(key, format!("{event_type:?} has a misplaced wildcard: * is allowed only at the end"));
        return;
    }
    // The first matching route wins, so a broader earlier route makes this one unreachable.
    if let Some(rule) = covering {
        checker.reject(
            key,
            format!(
                "the route for {event_type:?} is unreachable, because the earlier route {:?} matches first: \
                 an event has only one route. To add a second receiver, remove this route, \
                 and add a queue for the type with a consumer, which calls an HTTP destination with push_to. To take \
                 the events away from the earlier route, move this route above it",
                rule.event_type
            ),
        );
    }
}
