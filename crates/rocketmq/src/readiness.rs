//! Tracks whether a client is registered with a proxy.
//!
//! A gRPC client is *registered* once the proxy has accepted its settings, and for as long as the *telemetry
//! stream* that carried them stays open. The session's background tasks record each change in [`ProxyRegistrations`].
//! Consumers poll only the proxies with which they are registered, and callers watch the overall [`Readiness`].

use std::collections::BTreeMap;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::error::CallError;
use crate::options::Address;

/// A client's connection state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Readiness {
    /// No connection attempt has finished yet.
    #[default]
    Starting,
    /// At least one proxy has accepted the client's settings and has an open telemetry stream.
    Connected,
    /// No proxy is connected. Contains the most recent error.
    NotConnected(String),
    /// The client was closed.
    Closed,
}

/// The client's registration with each proxy, and the overall readiness that follows from them.
#[derive(Default)]
pub(crate) struct ProxyRegistrations {
    /// `Ok` if the proxy has accepted the client's settings, or else the reason why it is not connected.
    proxies: watch::Sender<BTreeMap<Address, Result<(), String>>>,
    readiness: watch::Sender<Readiness>,
}

impl ProxyRegistrations {
    pub(crate) fn subscribe(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    /// Waits until at least one of `addresses` has accepted the client's settings, and returns all that have.
    pub(crate) async fn wait_for_registered(
        &self,
        addresses: &[Address],
        deadline: Instant,
    ) -> Result<Vec<Address>, CallError> {
        let mut proxies = self.proxies.subscribe();
        let is_registered = |proxies: &BTreeMap<Address, Result<(), String>>, address: &Address| {
            proxies.get(address).is_some_and(Result::is_ok)
        };
        let waited = timeout_at(
            deadline,
            proxies.wait_for(|proxies| addresses.iter().any(|address| is_registered(proxies, address))),
        );
        if let Ok(Ok(proxies)) = waited.await {
            return Ok(addresses
                .iter()
                .filter(|address| is_registered(&proxies, address))
                .cloned()
                .collect());
        }
        let proxies = self.proxies.borrow();
        let reason = addresses.iter().find_map(|address| proxies.get(address)?.as_ref().err());
        let reason = reason.map_or("no response yet", String::as_str);
        Err(CallError::not_sent(format!("no proxy has accepted this client's settings: {reason}")))
    }

    pub(crate) fn mark_registered(&self, address: &Address) {
        self.proxies.send_modify(|proxies| drop(proxies.insert(address.clone(), Ok(()))));
        self.update_readiness(None);
    }

    /// Records that the proxy's telemetry stream ended or could not be opened.
    pub(crate) fn mark_lost(&self, address: &Address, reason: &str) {
        let state = Err(reason.to_owned());
        self.proxies.send_modify(|proxies| drop(proxies.insert(address.clone(), state)));
        self.update_readiness(Some(reason.to_owned()));
    }

    pub(crate) fn remove_proxy(&self, address: &Address) {
        self.proxies.send_modify(|proxies| drop(proxies.remove(address)));
        self.update_readiness(Some(format!("{address} no longer appears in any route")));
    }

    /// Records a failed route lookup, which affects the readiness only while no proxy is connected.
    pub(crate) fn record_route_failure(&self, topic: &str, error: &CallError) {
        self.update_readiness(Some(format!("topic {topic} has no route: {error}")));
    }

    pub(crate) fn mark_closed(&self) {
        self.readiness.send_replace(Readiness::Closed);
    }

    /// Sets `Connected` if any proxy is registered, or else `NotConnected` if there is a `reason`. `Closed`
    /// is final.
    fn update_readiness(&self, reason: Option<String>) {
        let is_any_registered = self.proxies.borrow().values().any(Result::is_ok);
        let next = match (is_any_registered, reason) {
            (true, _) => Readiness::Connected,
            (false, Some(reason)) => Readiness::NotConnected(reason),
            (false, None) => return,
        };
        self.readiness.send_if_modified(|now| {
            let changed = *now != Readiness::Closed && *now != next;
            if changed {
                *now = next;
            }
            changed
        });
    }
}
