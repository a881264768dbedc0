//! Implements [`BrokerConfig`], the interface of all destination types, for HTTP providers.
//!
//! A provider has no queues, and `open` returns no broker for it. [`crate::parts::Providers`] creates its client
//! instead, because each call is recorded in the database of its outbox.

use std::time::Duration;

use consign::adapters::AnyBroker;
use consign::effects::Options;
use consign_broker::admin::BrokerAdmin;
use consign_broker::envelope::WireMessage;
use consign_broker::http::request::preview;
use consign_broker::http::url::path_digest;
use consign_core::event::Event;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::DestinationName;

use crate::broker::{At, BrokerConfig, DestinationConfig, Destinations, RouteTarget, Target, Work};
use crate::checker::Checker;

impl DestinationConfig {
    /// Returns the provider options if this is an HTTP destination.
    pub fn provider(&self) -> Option<&Options> {
        if let Self::Http(options) = self { Some(options) } else { None }
    }
}

impl BrokerConfig for Options {
    fn queue_names(&self) -> Vec<&str> {
        Vec::new()
    }

    fn check_routes(
        &self,
        checker: &mut Checker<'_>,
        name: &DestinationName,
        _: &Destinations,
        _: Order,
        targets: &[Target],
    ) {
        for consumer in targets.iter().filter_map(|target| target.key.strip_suffix(".dead_letter.key")) {
            let text = format!("cannot send dead letters to the http destination {name}: use a broker");
            checker.reject(&format!("{consumer}.dead_letter"), text);
        }
    }

    fn open<'a>(&'a self, _: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async { Ok(None) })
    }

    fn create_admin(&self, _: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(self.clone())))
    }

    fn check<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = self.check_topology(name).await?;
            findings.extend(outlasts_drain(name, self, config.relay.settings.drain));
            Ok(findings)
        })
    }

    fn preview(&self, at: At<'_>, event: &Event, _: &str) -> Result<WireMessage, String> {
        preview(self, at.name, event)
    }

    fn route_targets(&self, _: String) -> Vec<RouteTarget> {
        vec![RouteTarget::Endpoint { server: self.url.to_string(), path_digest: path_digest(&self.url) }]
    }
}

/// Warns when a shutdown may abandon a request that is still within its deadline.
pub fn outlasts_drain(name: &DestinationName, options: &Options, drain: Duration) -> Option<Finding> {
    let deadline = options.limits.deadline.as_secs();
    let drain = drain.as_secs();
    (deadline > drain).then(|| {
        Finding::warning(
            "provider-deadline",
            name.as_str(),
            format!(
                "a request may take {deadline} s, but a stopping relay waits only {drain} s, so a shutdown \
                 can leave calls with an unknown outcome"
            ),
            format!(
                "write drain_seconds = {deadline} under [relay] and let the supervisor wait longer than that (TimeoutStopSec in \
                 systemd, terminationGracePeriodSeconds in Kubernetes), or lower deadline_seconds"
            ),
        )
    })
}
