//! The HTTP destinations of a service, and their routes.
//!
//! The builder collects them with [`Consign::http_destination`]. At the start, [`check`] validates them, and
//! [`add_to_relay`] creates their clients.
//!
//! A provider's response can append a *follow-up event* to the outbox. That event is routed like any other, so it
//! may cause another call, and the check must rule out a cycle.

use std::sync::Arc;

use consign_broker::http::Provider;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};

use super::assembly::RelaySpec;
use super::{Consign, StartError};
use crate::adapters::AnyDestination;
use crate::clock::ProcessClock;
use crate::dialect::Supported;
use crate::effects::{Effects, Options};

pub(super) struct HttpDestination {
    name: DestinationName,
    rules: Vec<Rule>,
    options: Options,
}

impl<DB: Supported> Consign<DB> {
    /// Delivers the events of `event_types` as HTTP calls instead of publishing them. A final `*` matches any
    /// suffix, and the first destination that matches gets the event. `name` identifies the destination in
    /// logs, metrics and the record of each call.
    ///
    /// All other events go to the broker. A service without consumers needs no broker if it has an HTTP
    /// destination. [`create_tables`](Self::create_tables) also creates the tables that record the calls.
    pub fn http_destination(mut self, name: &str, event_types: &[&str], options: Options) -> Self {
        let name = DestinationName::new(name);
        let key = Template::parse("{event_type}").expect("the constant is a valid template");
        let rules = event_types.iter().map(|&event_type| Rule {
            event_type: event_type.into(),
            destination: name.clone(),
            key: key.clone(),
            retry: None,
        });
        let rules = rules.collect();
        self.providers.push(HttpDestination { name, rules, options });
        self.tables.records_calls = true;
        self
    }
}

impl HttpDestination {
    /// Returns the types of the events that a response can append to the outbox.
    fn follow_ups(&self) -> impl Iterator<Item = &str> {
        let of_answers = self.options.answers.iter().filter_map(|rule| rule.event.as_deref());
        of_answers.chain(self.options.lookup.iter().filter_map(|lookup| lookup.event.as_deref()))
    }

    fn check_options(&self) -> Result<(), StartError> {
        let Options { url, lookup, allowed, limits, .. } = &self.options;
        let has_misplaced_wildcard = |rule: &&Rule| rule.prefix().unwrap_or(&rule.event_type).contains('*');
        if let Some(Rule { event_type, .. }) = self.rules.iter().find(has_misplaced_wildcard) {
            return Err(
                self.error(format!("{event_type:?} has a misplaced wildcard: * is allowed only at the end"))
            );
        }
        let is_encrypted = url.is_encrypted() && lookup.iter().all(|lookup| lookup.url.is_encrypted());
        if !is_encrypted && allowed.is_empty() {
            return Err(
                self.error("the URL is not encrypted: write https://, or add its network to `allowed`")
            );
        }
        if limits.window == 0 {
            return Err(self.error("`limits.window` allows no request: set it to 1 or more"));
        }
        Ok(())
    }

    /// Follows the follow-up events through all destinations. Each event needs a route, and none may return here.
    fn check_follow_ups(&self, all: &[Self], has_broker: bool) -> Result<(), StartError> {
        let mut pending: Vec<&str> = self.follow_ups().collect();
        let mut visited = Vec::new();
        while let Some(event_type) = pending.pop() {
            match all.iter().find(|other| other.rules.iter().any(|rule| rule.takes(event_type))) {
                Some(next) if next.name == self.name => {
                    return Err(self.error(format!(
                        "the follow-up event {event_type:?} is routed back to this destination, so each response \
                         would trigger another request: narrow the destination's event types"
                    )));
                }
                Some(next) if !visited.contains(&&next.name) => {
                    visited.push(&next.name);
                    pending.extend(next.follow_ups());
                }
                None if !has_broker => {
                    return Err(
                        self.error(format!("the follow-up event {event_type:?} has no route: add a broker"))
                    );
                }
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    fn error(&self, reason: impl Into<String>) -> StartError {
        StartError::HttpDestination { name: self.name.to_string(), reason: reason.into() }
    }
}

/// Rejects destinations whose events would never be delivered, or would be delivered forever.
pub(super) fn check(providers: &[HttpDestination], broker_name: Option<&str>) -> Result<(), StartError> {
    for (index, provider) in providers.iter().enumerate() {
        let is_repeated = providers[..index].iter().any(|earlier| earlier.name == provider.name);
        if is_repeated || broker_name == Some(provider.name.as_str()) {
            return Err(provider.error("another destination has this name: give each a unique name"));
        }
        provider.check_options()?;
        provider.check_follow_ups(providers, broker_name.is_some())?;
    }
    Ok(())
}

/// Adds the destinations to `relay`. Their routes come before the broker's, which matches every event.
pub(super) async fn add_to_relay(
    providers: &[HttpDestination],
    relay: &mut RelaySpec,
    clock: ProcessClock,
) -> Result<(), StartError> {
    let mut rules = Vec::new();
    for provider in providers {
        let client = Provider::new(provider.name.clone(), provider.options.clone()).await;
        let client = client.map_err(|error| provider.error(error.to_string()))?;
        let effects = Effects::new(Arc::new(client), relay.outbox.table(), clock);
        relay.destinations.insert(provider.name.clone(), Arc::new(AnyDestination::Http(effects)));
        rules.extend_from_slice(&provider.rules);
    }
    rules.extend_from_slice(relay.routes.rules());
    relay.routes = RouteTable::new(rules, relay.destinations.keys().cloned().collect());
    for provider in providers {
        relay.routes = relay.routes.clone().with_limits(provider.name.clone(), provider.options.limits);
    }
    Ok(())
}
