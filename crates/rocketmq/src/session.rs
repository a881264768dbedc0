//! The state common to producers and consumers: proxy connections, cached routes and registration tasks.
//!
//! A client asks its *access points*, the configured addresses, for each topic's *route*, which lists the
//! topic's brokers and the proxies in front of them. It then registers with each of those proxies, through a
//! telemetry stream and heartbeats. A `ProxyLink` is the connection to one proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout_at};

use crate::error::{CallError, StartError};
use crate::generated::messages::{
    self, AddressScheme, Endpoints, NotifyClientTerminationRequest, QueryRouteRequest,
};
use crate::group_settings::GroupSettings;
use crate::identity::{ClientIdentity, resource};
use crate::options::{Address, Options};
use crate::readiness::{ProxyRegistrations, Readiness};
use crate::route::ProxyRoute;
use crate::status::check;
use crate::transport::{Dialer, ProxyLink};

mod telemetry;

pub(crate) use telemetry::Recovered;

/// The interval between refreshes of a configured topic's route.
const ROUTES_EVERY: Duration = Duration::from_secs(30);
/// The interval between lookups of a route after a failure.
const ROUTES_MISSING_EVERY: Duration = Duration::from_secs(1);

/// How long a failed route lookup is cached, so that callers fail fast.
const FAILURE_TTL: Duration = Duration::from_millis(250);

/// A lock held during a topic's route lookup. It stores the most recent failure.
type RouteLookup = Arc<tokio::sync::Mutex<Option<(Instant, CallError)>>>;

/// The producer- or consumer-specific part of a session.
pub(crate) struct ClientRole {
    pub(crate) client_type: messages::ClientType,
    /// The topics or subscriptions that the client announces to each proxy.
    pub(crate) pub_sub: messages::settings::PubSub,
    /// The consumer group, or `None` for a producer.
    pub(crate) group: Option<messages::Resource>,
    /// The topics whose routes are refreshed in the background.
    pub(crate) topics: Vec<String>,
    /// The channel for a producer's transaction status checks.
    pub(crate) orphans: Option<mpsc::Sender<Recovered>>,
}

/// A running client. Dropping it stops its tasks.
pub(crate) struct ClientSession {
    shared: Arc<SharedSession>,
    tasks: Mutex<JoinSet<()>>,
}

/// The state that the client's calls and its background tasks both use.
pub(crate) struct SharedSession {
    pub(crate) options: Options,
    pub(crate) identity: Arc<ClientIdentity>,
    dialer: Dialer,
    pub(crate) role: ClientRole,
    links: Mutex<BTreeMap<Address, Arc<ProxyLink>>>,
    routes: Mutex<BTreeMap<String, Arc<ProxyRoute>>>,
    lookups: Mutex<BTreeMap<String, RouteLookup>>,
    pub(crate) proxies: ProxyRegistrations,
    /// The group settings last reported by a proxy.
    pub(crate) group_settings: watch::Sender<Option<GroupSettings>>,
}

impl ClientSession {
    /// Starts the tasks; does not wait for a connection.
    pub(crate) async fn start(
        options: &Options,
        identity: Arc<ClientIdentity>,
        role: ClientRole,
    ) -> Result<Self, StartError> {
        if options.addresses.is_empty() {
            return Err(StartError::Invalid("no proxy address is configured: add at least one".to_owned()));
        }
        if role.topics.is_empty() && role.group.is_some() {
            return Err(StartError::Invalid("a consumer must subscribe to at least one topic".to_owned()));
        }
        let dialer = Dialer::new(options).await?;
        let shared = Arc::new(SharedSession {
            options: options.clone(),
            identity,
            dialer,
            role,
            links: Mutex::default(),
            routes: Mutex::default(),
            lookups: Mutex::default(),
            proxies: ProxyRegistrations::default(),
            group_settings: watch::Sender::new(None),
        });
        let mut tasks = JoinSet::new();
        tasks.spawn(keep_routes(shared.clone()));
        Ok(Self { shared, tasks: Mutex::new(tasks) })
    }

    pub(crate) fn shared(&self) -> &Arc<SharedSession> {
        &self.shared
    }

    /// Stops the tasks and unregisters the client from every connected proxy.
    pub(crate) async fn close(&self) {
        let mut tasks = std::mem::take(&mut *lock(&self.tasks));
        let links: Vec<_> = lock(&self.shared.links).values().cloned().collect();
        let deadline = Instant::now() + self.shared.options.request_timeout;
        for link in links.iter().filter(|link| link.is_connected()) {
            let request = NotifyClientTerminationRequest { group: self.shared.role.group.clone() };
            if let Err(error) = link.call(request, deadline).await {
                // The proxy will notice the missing heartbeats instead.
                tracing::debug!(%error, "cannot notify a proxy that this client is closing");
            }
        }
        tasks.shutdown().await;
        self.shared.proxies.mark_closed();
    }
}

/// Returns whether the lookup is in progress or its failure is still cached.
fn is_active(lookup: &RouteLookup) -> bool {
    let Ok(failure) = lookup.try_lock() else { return true };
    failure.as_ref().is_some_and(|(at, _)| at.elapsed() < FAILURE_TTL)
}

impl SharedSession {
    pub(crate) fn link(&self, address: &Address) -> Arc<ProxyLink> {
        let mut links = lock(&self.links);
        let link = links.entry(address.clone()).or_insert_with(|| {
            Arc::new(ProxyLink::new(address.clone(), self.dialer.clone(), self.identity.clone()))
        });
        link.clone()
    }

    /// Resends the client's settings to every proxy. Each proxy responds with its own settings.
    pub(crate) fn want_settings(&self) {
        for link in lock(&self.links).values() {
            link.want_settings();
        }
    }

    /// Returns the links to these proxies, connected ones first.
    pub(crate) fn links(&self, addresses: &[Address]) -> Vec<Arc<ProxyLink>> {
        let mut links: Vec<_> = addresses.iter().map(|address| self.link(address)).collect();
        links.sort_by_key(|link| !link.is_connected());
        links
    }

    pub(crate) fn known_route(&self, topic: &str) -> Option<Arc<ProxyRoute>> {
        lock(&self.routes).get(topic).cloned()
    }

    /// Returns a topic's cached route, or looks it up. Concurrent callers share one lookup, and a failure is
    /// cached briefly.
    pub(crate) async fn route(&self, topic: &str, deadline: Instant) -> Result<Arc<ProxyRoute>, CallError> {
        if let Some(route) = self.known_route(topic) {
            return Ok(route);
        }
        let lookup = {
            let mut lookups = lock(&self.lookups);
            // Outbox rows can name arbitrary topics, so drop finished lookups to keep this map bounded.
            lookups.retain(|_, lookup| Arc::strong_count(lookup) > 1 || is_active(lookup));
            lookups.entry(topic.to_owned()).or_default().clone()
        };
        let looking_up = async {
            let mut failure = lookup.lock().await;
            if let Some(route) = self.known_route(topic) {
                return Ok(route);
            }
            if let Some((at, error)) = &*failure
                && at.elapsed() < FAILURE_TTL
            {
                return Err(error.clone());
            }
            let result = self.query_route(topic, deadline).await;
            *failure = result.as_ref().err().map(|error| (Instant::now(), error.clone()));
            result
        };
        let late = || Err(CallError::not_sent(format!("timed out looking up the route of topic {topic}")));
        timeout_at(deadline, looking_up).await.unwrap_or_else(|_| late())
    }

    /// Queries the access points in order and uses the first response, even if it is an error.
    async fn query_route(&self, topic: &str, deadline: Instant) -> Result<Arc<ProxyRoute>, CallError> {
        let mut failure = None;
        for link in self.links(&self.options.addresses) {
            let request =
                QueryRouteRequest { topic: Some(resource(topic)), endpoints: Some(self.access_point()) };
            let deadline = deadline.min(Instant::now() + self.options.request_timeout);
            match link.call(request, deadline).await {
                Ok(response) => {
                    check(response.status.as_ref())?;
                    let mut route = ProxyRoute::new(response);
                    if self.options.access_points_only {
                        route.replace_proxies(&self.options.addresses);
                    }
                    let route = Arc::new(route);
                    lock(&self.routes).insert(topic.to_owned(), route.clone());
                    return Ok(route);
                }
                Err(error @ CallError::Answered { .. }) => return Err(error),
                // A lookup has no side effects, so it is safe to try the next access point.
                Err(CallError::NotSent { reason } | CallError::Unknown { reason }) => failure = Some(reason),
            }
        }
        let reason = failure.unwrap_or_else(|| "no access point is configured".to_owned());
        Err(CallError::not_sent(format!("cannot look up the route of topic {topic}: {reason}")))
    }

    pub(crate) fn evict_route(&self, topic: &str) {
        lock(&self.routes).remove(topic);
    }

    /// Returns the configured addresses in the protocol's format.
    pub(crate) fn access_point(&self) -> Endpoints {
        let scheme = match self.options.addresses.first().map(|address| address.host.parse()) {
            Some(Ok(std::net::IpAddr::V4(_))) => AddressScheme::IPv4,
            Some(Ok(std::net::IpAddr::V6(_))) => AddressScheme::IPv6,
            Some(Err(_)) | None => AddressScheme::DomainName,
        };
        let addresses = self.options.addresses.iter();
        let addresses = addresses
            .map(|address| messages::Address { host: address.host.clone(), port: i32::from(address.port) });
        Endpoints { scheme: scheme.into(), addresses: addresses.collect() }
    }

    pub(crate) fn readiness(&self) -> watch::Receiver<Readiness> {
        self.proxies.subscribe()
    }
}

/// Refreshes routes, and runs the telemetry and heartbeat tasks for each proxy in them.
async fn keep_routes(shared: Arc<SharedSession>) {
    let mut registrations: BTreeMap<Address, AbortHandle> = BTreeMap::new();
    let mut tasks = JoinSet::new();
    let mut ticks = interval(ROUTES_MISSING_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // When each topic's route was last looked up successfully.
    let mut refreshed_at: BTreeMap<String, Instant> = BTreeMap::new();

    loop {
        ticks.tick().await;
        for topic in &shared.role.topics {
            if refreshed_at.get(topic).is_some_and(|at| at.elapsed() < ROUTES_EVERY) {
                continue;
            }
            let deadline = Instant::now() + shared.options.request_timeout;
            match shared.query_route(topic, deadline).await {
                Ok(_) => drop(refreshed_at.insert(topic.clone(), Instant::now())),
                Err(error) => shared.proxies.record_route_failure(topic, &error),
            }
        }

        // Keep one registration task for each proxy that a route names, and stop the others.
        let mut wanted: BTreeSet<Address> =
            lock(&shared.routes).values().flat_map(|route| route.addresses()).collect();
        // A producer without configured topics may have no routes yet, so it registers with the access
        // points.
        if shared.role.topics.is_empty() {
            wanted.extend(shared.options.addresses.iter().cloned());
        }

        registrations.retain(|address, task| {
            let keep = wanted.contains(address);
            if !keep {
                task.abort();
                shared.proxies.remove_proxy(address);
            }
            keep
        });
        for address in wanted {
            registrations.entry(address).or_insert_with_key(|address| {
                tasks.spawn(telemetry::keep_registered(shared.clone(), shared.link(address)))
            });
        }

        // Free the results of the stopped tasks.
        while tasks.try_join_next().is_some() {}
    }
}

/// Locks a mutex and ignores poisoning, which is safe because the guarded maps are never left half-updated.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    /// Outbox rows can name arbitrary topics, so failed lookups must not accumulate in memory.
    #[tokio::test]
    async fn failed_route_lookups_are_evicted() {
        const SOON: Duration = Duration::from_secs(5);
        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let options: Options = format!("rocketmq://{closed}").parse().unwrap();
        let role = ClientRole {
            client_type: messages::ClientType::Producer,
            pub_sub: messages::settings::PubSub::Publishing(messages::Publishing::default()),
            group: None,
            topics: Vec::new(),
            orphans: None,
        };
        let identity = Arc::new(ClientIdentity::new(&options).unwrap());
        let session = ClientSession::start(&options, identity, role).await.unwrap();
        let shared = session.shared();
        for number in 0..20 {
            assert!(shared.route(&format!("made-up-{number}"), Instant::now() + SOON).await.is_err());
        }

        let evicted = async {
            while lock(&shared.lookups).len() > 1 {
                assert!(shared.route("made-up", Instant::now() + SOON).await.is_err());
                tokio::task::yield_now().await;
            }
        };

        let evicted = timeout(Duration::from_mins(1), evicted).await;
        assert!(evicted.is_ok(), "lookups still cached: {}", lock(&shared.lookups).len());
    }
}
