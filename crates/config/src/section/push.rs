//! Derives the relay's settings from the consumers with `push_to`.
//!
//! Such a consumer stores each message as an outbox event, a *push*, which the relay delivers to the user's HTTP
//! handler. So the consumer's keys give the relay a destination for the URL, a retry policy, and possibly ordered
//! mode. A consumer without a `source` stores nothing, and adds routes instead ([`direct`]).

pub mod direct;

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::consumer::OrderScope;
use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable};
use consign_store::introspection::{ColumnKind, TableShape};

use crate::broker::{Destinations, http};
use crate::checker::Checker;
use crate::raw::{Raw, RawConsumer, RawDestination};
use crate::{Config, ConsumerConfig, OutboxConfig};

const BACKOFF_MAX: Duration = Duration::from_mins(15);
const DEFAULT_ATTEMPTS: u32 = 10;

type RawDestinations = BTreeMap<String, RawDestination>;

/// States ordered mode if a consumer with `push_to` has `ordered = true`.
pub fn select_order(checker: &mut Checker<'_>, raw: &mut Raw) {
    for (index, consumer) in raw.consumer.iter().enumerate().filter(|(_, it)| it.ordered.is_some()) {
        let key = format!("consumer[{index}].ordered");
        if consumer.external && consumer.ordered == Some(true) {
            checker.reject(&key, "consign does not read the queue of an external consumer: remove this key");
        } else if consumer.push_to.is_none() || consumer.ordered == Some(false) {
            // The relay's mode does not follow from this.
        } else if !direct::is_direct(consumer) && raw.outbox.iter().any(|outbox| outbox.append_only.is_some())
        {
            checker.reject(&key, "an append-only table keeps no order: remove this key, or move the consumer to its own config");
        } else if raw.relay.mode.as_ref().is_some_and(|mode| mode != "ordered") {
            checker
                .reject(&key, "needs the relay's ordered mode: remove relay.mode, or set it to \"ordered\"");
        } else {
            raw.relay.mode = Some("ordered".into());
        }
    }
}

/// Validates `inbox.push_outbox`. A push is stored in the transaction of its marker, and so in the same database.
pub fn check_outbox(
    checker: &mut Checker<'_>,
    name: Option<&str>,
    outboxes: &[OutboxConfig],
    consumers: &[RawConsumer],
) {
    const KEY: &str = "inbox.push_outbox";
    let Some(name) = name else {
        // Pushes go to the first outbox in the database of `[store]` by default. If `each` generates that outbox,
        // removing its value from the list would strand the waiting pushes, so the user must name one.
        let default = outboxes.iter().position(|outbox| outbox.database.is_none());
        if default.is_some_and(|index| checker.has(&format!("{}.each", checker.outbox_key(index))))
            && consumers.iter().any(|consumer| consumer.push_to.is_some() && !direct::is_direct(consumer))
        {
            let text =
                "required with `each` and `push_to`: add an [[outbox]] for the pushes, and name it here";
            checker.reject(KEY, text);
        }
        return;
    };

    let names: Vec<&str> = outboxes.iter().map(|outbox| outbox.name.as_str()).collect();
    checker.known(KEY, name, &names, "add an [[outbox]] with this name");
    if outboxes.iter().any(|outbox| outbox.name == name && outbox.database.is_some()) {
        checker.reject(
            KEY,
            format!("outbox {name:?} has its own url: name an outbox in the database of [store]"),
        );
    }
}

/// Returns the names of the destinations that have a `retry` section.
pub fn destinations_with_retry(destinations: &RawDestinations) -> Vec<String> {
    destinations.iter().filter(|(_, it)| it.retry.is_some()).map(|(name, _)| name.clone()).collect()
}

/// Returns the retry policy of each consumer's pushes, by consumer name. A consumer has none if its destination is in
/// `with_retry`, the destinations with their own `retry` section.
///
/// For a URL, the policy comes from the consumer's retry keys or their defaults. A named destination has a policy in
/// `of_destinations`, and the consumer replaces only the keys that it writes.
pub fn retry_policies(
    checker: &Checker<'_>,
    consumers: &[RawConsumer],
    of_destinations: &BTreeMap<DestinationName, RetryPolicy>,
    with_retry: &[String],
) -> Vec<(String, RetryPolicy)> {
    let policy = |(index, consumer): (usize, &RawConsumer)| {
        let to = consumer.push_to.as_deref()?;
        if with_retry.iter().any(|name| name == to) {
            return None;
        }

        let destination_policy = of_destinations.get(&DestinationName::new(to));
        let is_written = |key: &str| checker.has(&format!("consumer[{index}].{key}"));
        let takes_from_consumer = |key: &str| destination_policy.is_none() || is_written(key);
        let mut policy = destination_policy.copied().unwrap_or_default();
        if takes_from_consumer("retry_delay_seconds") {
            policy.cap = BACKOFF_MAX;
            policy.base = Duration::from_secs(consumer.retry_delay_seconds).min(policy.cap);
            policy.jitter = 0.5;
        }
        if is_written("attempts_max") {
            policy.attempts_max = consumer.attempts_max.try_into().ok()?;
        } else if destination_policy.is_none() {
            policy.attempts_max = DEFAULT_ATTEMPTS;
        }

        // By default, a push must also reach a minimum age to become DEAD, which protects it in a partial outage.
        // That would delay an explicit `attempts_max`, so drop it, unless a named destination inherits it from a
        // key in `[retry]`.
        if is_written("attempts_max")
            && (destination_policy.is_none() || !checker.has("retry.min_age_before_dead_seconds"))
        {
            policy.min_age_before_dead = Duration::ZERO;
        }
        Some((consumer.name.clone()?, policy))
    };
    consumers.iter().enumerate().filter_map(policy).collect()
}

/// Marks in `routes` the consumers for whose pushes the user has set `attempts_max` or `max_age_seconds`. That
/// limit then counts every attempt. See [`RouteTable::limit_push_attempts`].
pub fn mark_explicit_limits(checker: &Checker<'_>, consumers: &[RawConsumer], routes: &mut RouteTable) {
    for (index, consumer) in consumers.iter().enumerate() {
        let Some((name, destination)) = consumer.name.as_deref().zip(destination_of(consumer)) else {
            continue;
        };
        let mut sections = vec![format!("consumer[{index}]")];
        // `[retry]` does not apply to a URL.
        if checker.has(&format!("destination.{destination}.type")) {
            sections.extend([format!("destination.{destination}.retry"), "retry".into()]);
        }
        let has_limit = |section| {
            ["attempts_max", "max_age_seconds"].iter().any(|key| checker.has(&format!("{section}.{key}")))
        };
        if sections.iter().any(has_limit) {
            routes.limit_push_attempts(name, destination);
        }
    }
}

/// Returns the name of the destination that a consumer pushes to.
pub fn destination_of(consumer: &RawConsumer) -> Option<DestinationName> {
    let push_to = consumer.push_to.as_deref()?;
    Some(DestinationName::new(if is_url(push_to) { consumer.name.as_deref()? } else { push_to }))
}

/// Returns whether the value of `push_to` is meant as a URL. A malformed URL must not be taken for a name, which errors
/// would quote.
pub fn is_url(push_to: &str) -> bool {
    // No name has these characters.
    push_to.contains([':', '/', '?', '$'])
}

/// Returns a destination for each URL in `push_to`, and replaces the URL with its name, which is the consumer's.
pub fn endpoints(
    checker: &mut Checker<'_>,
    consumers: &mut [RawConsumer],
    destinations: &RawDestinations,
    relay: &RelaySettings,
) -> Destinations {
    let mut endpoints = Destinations::new();
    for (index, consumer) in consumers.iter_mut().enumerate() {
        let section = format!("consumer[{index}]");
        let Some(url) = consumer.push_to.take_if(|to| is_url(to)) else {
            checker.forbid(
                &section,
                &["signing_files", "concurrency"],
                "applies only to a URL in push_to: remove it, or set it on the destination",
            );
            checker.forbid(
                &section,
                &["success_status"],
                "applies only to a URL in push_to: remove it, or add an answer rule to the destination",
            );
            continue;
        };

        let name = consumer.name.clone().unwrap_or_default();
        if destinations.contains_key(&name) {
            let text = format!(
                "a URL creates a destination with the consumer's name, but [destination.{name}] exists: rename that \
                 destination, or put the URL into a destination with type = \"http\" and name it here"
            );
            checker.reject(&format!("{section}.push_to"), text);
        }

        let endpoint = http::own_service(checker, &section, url, consumer, relay);
        endpoints.insert(DestinationName::new(name.as_str()), endpoint);
        consumer.push_to = Some(name);
    }
    endpoints
}

/// Makes 204 the only status for success at each destination whose handler keeps records, unless `success_status` is set.
pub fn require_no_content(consumers: &[RawConsumer], destinations: &mut Destinations) {
    for name in consumers.iter().filter(|consumer| consumer.keeps_records).filter_map(destination_of) {
        if let Some(destination) = destinations.get_mut(&name) {
            http::default_push_success(destination, 204);
        }
    }
}

impl Config {
    /// Returns the consumers that have `push_to`.
    pub fn push_consumers(&self) -> impl Iterator<Item = &ConsumerConfig> {
        self.consumers.iter().filter(|consumer| consumer.push_to().is_some())
    }

    /// Returns the consumers that push to a destination, or none if a route leads there too.
    pub fn sole_pushers(&self, destination: &str) -> Vec<&ConsumerConfig> {
        let destination = DestinationName::new(destination);
        let is_routed = self.routes.leads_to(&destination);
        self.consumers
            .iter()
            .filter(|consumer| !is_routed && consumer.push_to() == Some(&destination))
            .collect()
    }

    /// Returns the destination that receives the pushes of this consumer and nothing else.
    pub fn own_destination(&self, consumer: &str) -> Option<&DestinationName> {
        let destination = self.consumers.iter().find(|it| it.consumer.name() == consumer)?.push_to()?;
        (self.sole_pushers(destination.as_str()).len() == 1).then_some(destination)
    }

    /// Returns the destination that the URL in this consumer's `push_to` creates, unless something else uses it.
    pub fn own_endpoint(&self, consumer: &str) -> Option<&DestinationName> {
        let has_url = self.consumers.iter().any(|it| it.consumer.name() == consumer && it.pushes_to_url);
        self.own_destination(consumer).filter(|_| has_url)
    }

    /// Fails if a consumer has `ordered = true`, and the outbox with this shape would not keep the order.
    pub(crate) fn check_push_order(&self, table: &str, shape: &TableShape) -> anyhow::Result<()> {
        let is_ordered = self.push_consumers().any(|consumer| consumer.order.scope == OrderScope::Keys);
        let takes_any_id = shape.column("aggregate_id").is_some_and(|column| column.kind == ColumnKind::Text);
        anyhow::ensure!(
            !is_ordered || shape.has("sequence") && takes_any_id,
            "a consumer with ordered = true needs the column sequence, and an aggregate_id of a text type, in {table}: \
             add an [[outbox]] with a new table, name it in inbox.push_outbox, and run `consign migrate`"
        );
        Ok(())
    }
}
