//! The second pass: [`check`] validates the sections of a raw config, and builds the [`Config`].
//!
//! A module is named after its section, with these exceptions:
//!
//! - `store` also has `[inbox]`, `other_service` has `[database.NAME]`, and `attempts` and `mode` have parts of `[relay]`.
//! - `envelope` has the keys that all types of destination share.
//! - `push`, `horizon` and `order` combine several sections: into the destinations and routes of `push_to`, the time for
//!   which duplicates can arrive, and the order that the config promises.
//!
//! The largest sections are in [`crate::outbox`], [`crate::consumer`], [`crate::broker`] and [`crate::reconcile`].

use std::collections::BTreeMap;
use std::mem::take;

use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use consign_core::route::RouteTable;

use crate::broker::{self, Destinations, Target};
use crate::checker::Checker;
use crate::parsing::text::Limit;
use crate::raw::{Raw, RawConsumer, RawRoute};
use crate::{
    AttemptConfig, Config, DestinationConfig, Horizon, InboxConfig, OutboxConfig, RelayConfig, SetupConfig,
    StoreConfig, Written, consumer, outbox, reconcile,
};

mod api;
pub mod attempts;
pub mod dashboard;
mod destination;
pub mod envelope;
pub mod filter;
pub mod horizon;
pub mod mode;
pub mod order;
pub mod other_service;
pub mod push;
pub mod relay;
mod retry;
mod route;
pub mod store;
pub mod transaction;

/// Validates each section after those that it refers to, and reports all errors to `checker`. Most invalid values get a
/// stand-in so that the pass can go on. Returns `None` if `[store]` is unusable.
///
/// A step takes the sections that it has read out of `raw`, so later steps must use its result.
pub fn check(checker: &mut Checker<'_>, mut raw: Raw) -> Option<Config> {
    let former_names = consumer::former_name::apply(checker, &mut raw);
    let has_each = raw.outbox.iter().any(|outbox| outbox.each.is_some());
    let mut written = complete_defaults(checker, &mut raw);

    let store = store::read_store(checker, raw.store.take());
    if let Some(store) = &store {
        checker.use_dialect_of(&store.database);
    }
    let (mut outboxes, inbox) = read_tables(checker, &mut raw, store.as_ref());

    let mode = mode::read_mode(checker, &raw, store.as_ref(), &outboxes);
    written.record_mode(mode);
    let (mut relay, attempts) = read_relay(checker, &mut raw, mode, store.as_ref(), &outboxes);

    let databases: Vec<String> = raw.database.keys().cloned().collect();
    let databases: Vec<&str> = databases.iter().map(String::as_str).collect();
    let direct_consumers = push::direct::read_consumers(checker, &raw.consumer, &databases);
    let policies = read_retry_policies(checker, &mut raw, relay.settings.retry, &direct_consumers);

    let with_url = raw.consumer.iter().filter(|it| it.push_to.as_deref().is_some_and(push::is_url));
    let url_consumers: Vec<String> = with_url.filter_map(|consumer| consumer.name.clone()).collect();
    let (mut destinations, names) = read_destinations(checker, &mut raw, &relay.settings);
    relay::fit_to_destinations(checker, &mut relay, &destinations);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let transaction = transaction::read_transaction(checker, raw.transaction.take(), &destinations, &names);

    let context = consumer::ConsumerContext {
        destinations: &destinations,
        names: &names,
        url_consumers: &url_consumers,
        databases: &databases,
        inbox: &inbox,
        outboxes: &outboxes,
    };
    check_route_keys(checker, &raw, &destinations, &relay.settings);
    let routes = read_routes(checker, &mut raw, &policies, &context);
    let mut consumers = consumer::consumers(checker, raw.consumer, &context);
    order::limit_readers(checker, &relay, &mut consumers, &mut destinations);
    let routes =
        mode.apply_to(routes, order::third_parties(checker, &destinations, &consumers, &direct_consumers));
    for outbox in &mut outboxes {
        outbox.receivers = consign_store::outbox::ordered::receivers::Receivers::of(&routes);
    }

    let retries = broker_retries(&routes, &policies, &destinations);
    let horizon = Horizon::of(&relay.settings, retries, transaction.as_ref(), &inbox, &consumers);
    horizon::check_retention(checker, &inbox, horizon);

    let filter = filter::read_filter(checker, raw.filter, horizon);
    let dashboard = dashboard::read_dashboard(checker, raw.dashboard);
    let neighbours = other_service::read_other_services(checker, raw.database, store.as_ref());
    let reconcile = reconcile::read_reconcile(checker, raw.reconcile, (&outboxes, &consumers, &neighbours));
    let api = raw.api.map(|raw| api::read_api(checker, &raw));
    let setup = SetupConfig {
        on_start: raw.setup.on_start,
        sql_file: checker.file("setup.sql_file", raw.setup.sql_file, Limit::SQL),
    };

    Some(Config {
        store: store?,
        outboxes,
        has_each,
        inbox,
        relay,
        attempts,
        destinations,
        routes,
        consumers,
        direct_consumers,
        former_names,
        transaction,
        filter,
        api,
        horizon,
        dashboard,
        neighbours,
        reconcile,
        setup,
        findings: Vec::new(),
        written,
    })
}

/// Expands `each`, and adjusts the defaults that depend on other sections. Returns the values that a reload compares.
fn complete_defaults(checker: &mut Checker<'_>, raw: &mut Raw) -> Written {
    raw.outbox = outbox::each::expand(checker, take(&mut raw.outbox));
    relay::fit_window(checker, raw);
    push::select_order(checker, raw);

    let mut written = Written::of(raw);
    written.record_outbox_entries(checker);
    written
}

fn read_tables(
    checker: &mut Checker<'_>,
    raw: &mut Raw,
    store: Option<&StoreConfig>,
) -> (Vec<OutboxConfig>, InboxConfig) {
    let outboxes = outbox::outboxes(checker, take(&mut raw.outbox), store);
    push::check_outbox(checker, raw.inbox.push_outbox.as_deref(), &outboxes, &raw.consumer);
    let inbox = store::read_inbox(checker, take(&mut raw.inbox));

    horizon::check_sent_retention(checker, &outboxes, &inbox);
    outbox::source::check(checker, &outboxes, raw.relay.mode.as_deref().unwrap_or_default());
    (outboxes, inbox)
}

/// Reads `[retry]`, and the rest of `[relay]`.
fn read_relay(
    checker: &mut Checker<'_>,
    raw: &mut Raw,
    mode: mode::Mode,
    store: Option<&StoreConfig>,
    outboxes: &[OutboxConfig],
) -> (RelayConfig, AttemptConfig) {
    let attempts = attempts::read_attempts(checker, &raw.relay, mode.choice);
    let retry = retry::read_policy(checker, take(&mut raw.retry));
    relay::check_listen_channel(checker, &raw.relay, store, outboxes);
    (relay::read_relay(checker, take(&mut raw.relay), mode, retry), attempts)
}

fn read_retry_policies(
    checker: &mut Checker<'_>,
    raw: &mut Raw,
    relay: RetryPolicy,
    direct: &BTreeMap<String, push::direct::DirectConsumer>,
) -> route::Policies {
    let with_retry = push::destinations_with_retry(&raw.destination);
    let mut destinations = retry::take_destination_policies(checker, &mut raw.destination, relay);
    let pushes = push::retry_policies(checker, &raw.consumer, &destinations, &with_retry);

    // A direct consumer (`push_to` without `source`) has a destination to itself, so its policy becomes that
    // destination's.
    destinations.extend(
        pushes.iter().filter_map(|(name, retry)| Some((direct.get(name)?.destination.clone(), *retry))),
    );
    route::Policies { relay, destinations, pushes }
}

/// Returns the valid destinations, and the names of all. Each URL in a consumer's `push_to` adds a destination.
fn read_destinations(
    checker: &mut Checker<'_>,
    raw: &mut Raw,
    relay: &RelaySettings,
) -> (Destinations, Vec<String>) {
    let endpoints = push::endpoints(checker, &mut raw.consumer, &raw.destination, relay);
    let mut names: Vec<String> = raw.destination.keys().cloned().collect();
    names.extend(endpoints.keys().map(|name| name.as_str().to_owned()));

    let mut destinations = destination::read_destinations(checker, take(&mut raw.destination), relay);
    destinations.extend(endpoints);
    push::require_no_content(&raw.consumer, &mut destinations);
    (destinations, names)
}

/// Lets each destination check the route keys that lead to it.
fn check_route_keys(
    checker: &mut Checker<'_>,
    raw: &Raw,
    destinations: &Destinations,
    relay: &RelaySettings,
) {
    let targets = targets(&raw.route, &raw.consumer);
    for (name, destination) in destinations {
        let own = targets.iter().filter(|target| target.destination.as_deref() == Some(name.as_str()));
        let own: Vec<Target> = own.cloned().collect();
        destination.check_routes(checker, name, destinations, relay.order, &own);
    }
}

/// Lists where each route and each consumer's `dead_letter` sends messages.
fn targets(routes: &[RawRoute], consumers: &[RawConsumer]) -> Vec<Target> {
    let routes = routes.iter().enumerate().map(|(index, route)| Target {
        key: format!("route[{index}].key"),
        destination: route.destination.clone(),
        topic: Some(route.key.clone()),
    });
    let letters = consumers.iter().enumerate().filter_map(|(index, consumer)| {
        let letter = consumer.dead_letter.as_ref()?;
        Some(Target {
            key: format!("consumer[{index}].dead_letter.key"),
            destination: letter.destination.clone(),
            topic: letter.key.clone(),
        })
    });
    routes.chain(letters).collect()
}

/// Reads `[[route]]`, and adds the routes and retry policies of pushes.
fn read_routes(
    checker: &mut Checker<'_>,
    raw: &mut Raw,
    policies: &route::Policies,
    context: &consumer::ConsumerContext<'_>,
) -> RouteTable {
    let routes = route::read_routes(checker, take(&mut raw.route), context.names, policies);
    let routes = push::direct::add_routes(checker, &raw.consumer, context, routes);
    let mut routes = broker::http::check_follow_ups(checker, context.destinations, &routes);

    for (consumer, retry) in &policies.pushes {
        routes = routes.with_push_retry(consumer, *retry);
    }
    push::mark_explicit_limits(checker, &raw.consumer, &mut routes);
    routes
}

/// Returns the retry policies of routes and destinations that lead to a broker. Consumers do not deduplicate HTTP calls,
/// so their retries do not extend the horizon.
fn broker_retries<'a>(
    routes: &'a RouteTable,
    policies: &'a route::Policies,
    destinations: &'a Destinations,
) -> impl Iterator<Item = &'a RetryPolicy> {
    let of_rules = routes.rules().iter().filter_map(|rule| Some((&rule.destination, rule.retry.as_ref()?)));
    let is_broker = |name| destinations.get(name).and_then(DestinationConfig::provider).is_none();
    policies
        .destinations
        .iter()
        .chain(of_rules)
        .filter_map(move |(name, policy)| is_broker(name).then_some(policy))
}
