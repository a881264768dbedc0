//! Routes: which destination an event goes to and under which route key.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::event::Event;
use crate::push_types::{PushTypes, TypeSelection};
use crate::retry::RetryPolicy;

/// The name of an outbox that the config does not name.
pub const DEFAULT_OUTBOX: &str = "outbox";

/// The configured name of a destination.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DestinationName(Arc<str>);

impl DestinationName {
    /// Wraps a name from the config.
    pub fn new(name: impl Into<Arc<str>>) -> Self {
        Self(name.into())
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DestinationName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl fmt::Debug for DestinationName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?}", &self.0)
    }
}

/// Where one event goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The destination.
    pub destination: DestinationName,
    /// The route key: a RabbitMQ routing key, a topic of the embedded queue.
    pub key: String,
}

/// One rule of the route table.
#[derive(Clone, Debug)]
pub struct Rule {
    /// An event type, or a prefix followed by `*`. A lone `*` matches every type.
    pub event_type: String,
    /// The destination of matching events.
    pub destination: DestinationName,
    /// The template of the route key; see [`Template`].
    pub key: Template,
    /// The retry policy of matching events; `None` uses the destination's policy.
    pub retry: Option<RetryPolicy>,
}

impl Rule {
    /// Returns the prefix before `*`; `None` if the rule matches a single type.
    pub fn prefix(&self) -> Option<&str> {
        self.event_type.strip_suffix('*')
    }

    /// Returns true if the rule matches this event type.
    pub fn takes(&self, event_type: &str) -> bool {
        self.prefix().map_or(self.event_type == event_type, |prefix| event_type.starts_with(prefix))
    }
}

/// The routing rules. The first match wins.
#[derive(Clone, Debug, Default)]
pub struct RouteTable {
    rules: Vec<Rule>,
    names: Vec<DestinationName>,
    retry: BTreeMap<DestinationName, RetryPolicy>,
    limits: BTreeMap<DestinationName, Limits>,
    /// The retry policies of pushed events, by consumer.
    push_retry: BTreeMap<String, RetryPolicy>,
    /// The destinations that are the handlers of consumers without a queue.
    handlers: Vec<DestinationName>,
    /// The settings of those handlers that differ by event type.
    push_types: BTreeMap<DestinationName, PushTypes>,
    /// The consumers with an explicit limit on the attempts of their pushes, and their destinations.
    limited_pushes: Vec<(String, DestinationName)>,
    /// The `event_type` of each rule whose events need no subscriber.
    optional_subscribers: Vec<String>,
    /// Set if each destination has its own order. Lists those at which a dead letter holds back nothing.
    separate_orders: Option<Vec<DestinationName>>,
    /// The event types without a subscriber, each of which has its own order.
    set_aside: Vec<String>,
}

/// The destination of an event, as far as ordered mode distinguishes it. Only events with the same one wait for each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReceiverId(i32);

impl ReceiverId {
    /// Returns the number that SQL statements compare. It is negative if a dead letter holds back nothing, and zero for an
    /// event without a route, or if all destinations share one order.
    pub const fn number(self) -> i32 {
        self.0
    }

    /// Returns the receiver of the event type with this index among those that are set aside.
    pub fn of_set_aside(index: usize) -> Self {
        Self(i32::MAX - i32::try_from(index).unwrap_or_default())
    }

    pub(crate) const fn waits_for_dead_letters(self) -> bool {
        self.0 >= 0
    }
}

/// A destination's own window and publish deadline, in place of the relay's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of in-flight publishes.
    pub window: usize,
    /// Maximum wait for an outcome. The relay renews the lease meanwhile.
    pub deadline: Duration,
}

/// Why an event has no route. The row is logged and retried, and never dead-lettered for this reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoute {
    /// No rule matches the event type.
    #[error("no route matches event type {event_type:?}: add a [[route]] with a matching event_type")]
    NoRule {
        /// The event's type.
        event_type: String,
    },
    /// The row or its rule names a destination that is not configured.
    #[error("the event goes to destination {name:?}, which is not configured: add [destination.{name}]")]
    UnknownDestination {
        /// The destination's name.
        name: String,
    },
}

impl RouteTable {
    /// Creates a table from `rules` and the names of all configured destinations.
    pub fn new(rules: Vec<Rule>, names: Vec<DestinationName>) -> Self {
        Self { rules, names, ..Self::default() }
    }

    /// Sets the limits of an HTTP provider. The relay then attributes this destination's failures by the
    /// rules for providers (`docs/internals/decisions/0014`).
    #[must_use]
    pub fn with_limits(mut self, destination: DestinationName, limits: Limits) -> Self {
        self.limits.insert(destination, limits);
        self
    }

    pub(crate) fn limits(&self, destination: &DestinationName) -> Option<Limits> {
        self.limits.get(destination).copied()
    }

    /// Sets the retry policies of individual destinations.
    #[must_use]
    pub fn with_retry(mut self, retry: BTreeMap<DestinationName, RetryPolicy>) -> Self {
        self.retry = retry;
        self
    }

    /// Sets the retry policy of the events that push the messages of `consumer`.
    #[must_use]
    pub fn with_push_retry(mut self, consumer: &str, retry: RetryPolicy) -> Self {
        self.push_retry.insert(consumer.into(), retry);
        self
    }

    /// Adds a rule whose destination is a consumer's handler, so that its calls count as pushes.
    #[must_use]
    pub fn with_push_rule(mut self, rule: Rule) -> Self {
        self.handlers.push(rule.destination.clone());
        self.rules.push(rule);
        self
    }

    /// Sets which event types this process pushes to a consumer's handler, and their timeouts.
    #[must_use]
    pub fn with_push_types(mut self, handler: DestinationName, types: PushTypes) -> Self {
        self.push_types.insert(handler, types);
        self
    }

    /// Returns the event types that this process sends to a destination.
    pub fn selection(&self, destination: &DestinationName) -> &TypeSelection {
        self.push_types.get(destination).map_or(&TypeSelection::All, |types| &types.selection)
    }

    /// Returns whether this process leaves some event types to other processes.
    pub fn selects_types(&self) -> bool {
        self.push_types.values().any(|types| types.selection != TypeSelection::All)
    }

    /// Returns the timeout of an event type, if it has its own.
    pub(crate) fn timeout(&self, destination: &DestinationName, event_type: &str) -> Option<Duration> {
        self.push_types.get(destination)?.timeouts.get(event_type).copied()
    }

    /// Returns whether the event goes to a consumer's HTTP handler, from a queue or straight from the outbox.
    pub(crate) fn is_push(&self, event: &Event, destination: &DestinationName) -> bool {
        event.pushed_by().is_some() || self.is_handler(destination)
    }

    /// Returns whether all calls to the destination are pushes.
    pub(crate) fn is_handler(&self, destination: &DestinationName) -> bool {
        self.handlers.contains(destination)
    }

    /// Returns the destination of rows with this `own` destination and event type, as [`Self::resolve`] finds it.
    pub(crate) fn destination_of(&self, own: Option<&str>, event_type: &str) -> Option<&DestinationName> {
        match own {
            Some(name) => self.names.iter().find(|known| known.as_str() == name),
            None => self.rules.iter().find(|rule| rule.takes(event_type)).map(|rule| &rule.destination),
        }
    }

    /// Gives each destination its own order. A dead call to one of `third_parties` holds back nothing.
    #[must_use]
    pub fn with_separate_orders(self, third_parties: Vec<DestinationName>) -> Self {
        Self { separate_orders: Some(third_parties), ..self }
    }

    /// Returns whether [`Self::with_separate_orders`] was called.
    pub const fn has_separate_orders(&self) -> bool {
        self.separate_orders.is_some()
    }

    /// Returns the event types that keep only their own order, because nothing subscribes to them.
    pub fn set_aside_types(&self) -> &[String] {
        &self.set_aside
    }

    pub(crate) fn set_types_aside(&mut self, types: Vec<String>) {
        self.set_aside = types;
    }

    /// Returns the receiver that a destination is.
    pub fn receiver(&self, destination: &DestinationName) -> ReceiverId {
        let place = self.names.iter().zip(1..).find(|(name, _)| *name == destination);
        match (&self.separate_orders, place) {
            (Some(third_parties), Some((_, number))) if third_parties.contains(destination) => {
                ReceiverId(-number)
            }
            (Some(_), Some((_, number))) => ReceiverId(number),
            (None, _) | (_, None) => ReceiverId::default(),
        }
    }

    pub(crate) fn receiver_of(&self, event: &Event) -> ReceiverId {
        if let Some(index) = self.set_aside.iter().position(|it| *it == event.event_type) {
            return ReceiverId::of_set_aside(index);
        }
        let destination = || self.destination_of(event.destination.as_deref(), &event.event_type);
        self.has_separate_orders().then(destination).flatten().map(|it| self.receiver(it)).unwrap_or_default()
    }

    /// Returns whether the event is a push whose attempts the user has limited.
    pub(crate) fn has_attempt_limit(&self, event: &Event, destination: &DestinationName) -> bool {
        let is_limited = |(consumer, to): &(String, DestinationName)| {
            to == destination && event.pushed_by().is_none_or(|pusher| pusher == consumer)
        };
        self.is_push(event, destination) && self.limited_pushes.iter().any(is_limited)
    }

    /// Declares that the events of the rule with this `event_type` need no subscriber. If the broker answers that no
    /// queue subscribes to such an event, the event is marked as sent, and no consumer ever receives it.
    #[must_use]
    pub fn with_optional_subscribers(mut self, event_type: &str) -> Self {
        self.optional_subscribers.push(event_type.into());
        self
    }

    /// Returns whether [`Self::with_optional_subscribers`] was called for the rule.
    pub fn has_optional_subscribers(&self, rule: &Rule) -> bool {
        self.optional_subscribers.contains(&rule.event_type)
    }

    /// Returns false if the event's rule has optional subscribers.
    pub fn needs_subscriber(&self, event: &Event) -> bool {
        self.optional_subscribers.is_empty()
            || self.rule_of(event).is_none_or(|rule| !self.has_optional_subscribers(rule))
    }

    /// Returns the rule whose settings apply to the event. A row that names its own destination bypasses the rules.
    fn rule_of(&self, event: &Event) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.takes(&event.event_type)).filter(|_| event.destination.is_none())
    }

    /// Returns the routes of one outbox, with its name in place of `{outbox}`.
    #[must_use]
    pub fn of_outbox(&self, name: &str) -> Self {
        let mut routes = self.clone();
        let parts = routes.rules.iter_mut().flat_map(|rule| &mut rule.key.0);
        parts
            .filter(|part| **part == RouteKeyPart::Outbox)
            .for_each(|part| *part = RouteKeyPart::Literal(name.into()));
        routes
    }

    /// Returns the rules in matching order.
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Returns all configured destinations.
    pub fn destinations(&self) -> &[DestinationName] {
        &self.names
    }

    /// Returns true if there are no rules.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Returns true if a rule names this destination. A row can also name any destination directly.
    pub fn leads_to(&self, destination: &DestinationName) -> bool {
        self.rules.iter().any(|rule| rule.destination == *destination)
    }

    /// Returns the retry policy of the event's rule or consumer, else of its destination; `None` for the relay's.
    pub fn retry(&self, event: &Event, destination: &DestinationName) -> Option<&RetryPolicy> {
        let rule = self.rule_of(event);
        let of_consumer = || self.push_retry.get(event.pushed_by()?);
        rule.and_then(|rule| rule.retry.as_ref()).or_else(of_consumer).or_else(|| self.retry.get(destination))
    }

    /// Returns the highest `attempts_max` and `min_age_before_dead` of all policies, including the `relay`'s if an
    /// event can have it.
    pub(crate) fn most_lenient_limits(&self, relay: &RetryPolicy) -> (u32, Duration) {
        let rules = self.rules.iter().filter_map(|rule| rule.retry.as_ref());
        // From its third claim on, a row that crashes relays is published alone. It must get that chance.
        let only_pushes = !self.names.is_empty()
            && self.names.iter().all(|name| self.is_handler(name) && self.retry.contains_key(name));
        let least =
            if only_pushes { (3, Duration::ZERO) } else { (relay.attempts_max, relay.min_age_before_dead) };
        rules.chain(self.retry.values()).chain(self.push_retry.values()).fold(
            least,
            |(attempts, age), policy| {
                (attempts.max(policy.attempts_max), age.max(policy.min_age_before_dead))
            },
        )
    }

    /// Returns the route key's pattern: the rule's template, or the row's key with its aggregate id masked.
    /// For example, `order.42.paid` gives `order.{aggregate_id}.paid`, so that all orders share one circuit
    /// breaker.
    pub(crate) fn key_pattern(&self, event: &Event) -> String {
        let rule = self.rules.iter().find(|rule| rule.takes(&event.event_type));
        match (&event.route_key, rule) {
            (Some(key), _) => {
                let id = event.aggregate.id.as_deref().unwrap_or_default();
                let common = |part| if part == id { "{aggregate_id}" } else { part };
                key.split('.').map(common).collect::<Vec<_>>().join(".")
            }
            (None, Some(rule)) => rule.key.to_string(),
            (None, None) => RouteKeyPart::EventType.to_string(),
        }
    }

    /// Finds the event's route. `{outbox}` stands for the default name, unless [`Self::of_outbox`] has replaced it.
    pub fn resolve(&self, event: &Event) -> Result<Route, NoRoute> {
        self.resolve_from(crate::route::DEFAULT_OUTBOX, event)
    }

    /// Finds the route of an event of the outbox with this name.
    pub fn resolve_from(&self, outbox: &str, event: &Event) -> Result<Route, NoRoute> {
        let rule = self.rules.iter().find(|rule| rule.takes(&event.event_type));
        let wanted = match (&event.destination, rule) {
            (Some(name), _) => name.as_str(),
            (None, Some(rule)) => rule.destination.as_str(),
            (None, None) => return Err(NoRoute::NoRule { event_type: event.event_type.clone() }),
        };
        let known = self.names.iter().find(|known| known.as_str() == wanted);
        let destination = known.ok_or_else(|| NoRoute::UnknownDestination { name: wanted.into() })?;
        let key = match (&event.route_key, rule) {
            (Some(key), _) => key.clone(),
            (None, Some(rule)) => rule.key.render(outbox, event),
            (None, None) => event.event_type.clone(),
        };
        Ok(Route { destination: destination.clone(), key })
    }

    /// Declares that the user has limited the attempts of this consumer's pushes. Every attempt then counts, even in
    /// an outage.
    pub fn limit_push_attempts(&mut self, consumer: &str, destination: DestinationName) {
        self.limited_pushes.push((consumer.into(), destination));
    }
}

/// A route key with placeholders: `{event_type}`, `{aggregate_type}`, `{aggregate_id}`, `{business_key}` and `{outbox}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(Vec<RouteKeyPart>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum RouteKeyPart {
    Literal(String),
    EventType,
    AggregateType,
    AggregateId,
    BusinessKey,
    /// See [`RouteTable::of_outbox`].
    Outbox,
}

impl fmt::Display for Template {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| part.fmt(formatter))
    }
}

impl fmt::Display for RouteKeyPart {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Literal(literal) => literal,
            Self::EventType => "{event_type}",
            Self::AggregateType => "{aggregate_type}",
            Self::AggregateId => "{aggregate_id}",
            Self::BusinessKey => "{business_key}",
            Self::Outbox => "{outbox}",
        })
    }
}

/// Why a template cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTemplate {
    /// A `{` has no matching `}`.
    #[error("{template:?} has a {{ without }}: close the placeholder")]
    Unclosed {
        /// The whole template.
        template: String,
    },
    /// The placeholder is not one of the known ones.
    #[error(
        "{template:?} uses unknown placeholder {name:?}: use event_type, aggregate_type, aggregate_id, business_key or outbox"
    )]
    UnknownPlaceholder {
        /// The whole template.
        template: String,
        /// The placeholder's name.
        name: String,
    },
}

impl Template {
    /// Parses a template.
    pub fn parse(template: &str) -> Result<Self, InvalidTemplate> {
        let mut parts = Vec::new();
        let mut rest = template;
        while let Some(open) = rest.find('{') {
            let (literal, tail) = rest.split_at(open);
            if !literal.is_empty() {
                parts.push(RouteKeyPart::Literal(literal.into()));
            }

            let close =
                tail.find('}').ok_or_else(|| InvalidTemplate::Unclosed { template: template.into() })?;
            parts.push(match &tail[1..close] {
                "event_type" => RouteKeyPart::EventType,
                "aggregate_type" => RouteKeyPart::AggregateType,
                "aggregate_id" => RouteKeyPart::AggregateId,
                "business_key" => RouteKeyPart::BusinessKey,
                "outbox" => RouteKeyPart::Outbox,
                name => {
                    return Err(InvalidTemplate::UnknownPlaceholder {
                        template: template.into(),
                        name: name.into(),
                    });
                }
            });
            rest = &tail[close + 1..];
        }

        if !rest.is_empty() {
            parts.push(RouteKeyPart::Literal(rest.into()));
        }
        Ok(Self(parts))
    }

    /// Returns true if the template contains `{aggregate_id}`.
    pub fn has_aggregate_id(&self) -> bool {
        self.0.contains(&RouteKeyPart::AggregateId)
    }

    fn render<'a>(&'a self, outbox: &'a str, event: &'a Event) -> String {
        let text = |part: &'a RouteKeyPart| match part {
            RouteKeyPart::Literal(literal) => literal.as_str(),
            RouteKeyPart::EventType => &event.event_type,
            RouteKeyPart::AggregateType => event.aggregate.kind.as_deref().unwrap_or_default(),
            RouteKeyPart::AggregateId => event.aggregate.id.as_deref().unwrap_or_default(),
            RouteKeyPart::BusinessKey => event.business_key.as_deref().unwrap_or_default(),
            RouteKeyPart::Outbox => outbox,
        };
        let mut key = String::with_capacity(self.0.iter().map(|part| text(part).len()).sum());
        key.extend(self.0.iter().map(text));
        key
    }
}
