//! The part of the topology check that tests the RocketMQ proxy. The other parts use the remoting protocol, so they
//! would pass with a wrong `url`. This one asks the proxy over gRPC for a topic's *route*, its list of brokers and
//! queues.

use consign_core::finding::Finding;
use consign_rocketmq::admin::Admin;
use consign_rocketmq::{CallError, Code, Options, Producer};
use consign_socket::lookup;
use tokio::time::Instant;

use super::Topic;
use crate::rocketmq::PROBE_TOPIC;

/// Returns an error unless a proxy at one of the addresses answers, and accepts the credentials.
pub(in crate::rocketmq) async fn check(
    options: &Options,
    topics: &[Topic],
    admin: Option<&Admin>,
) -> Option<Finding> {
    let error = |text: String, fix: &str| {
        let subject = options.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        Some(Finding::error("broker-unreachable", subject, text, fix))
    };

    // Ask for a configured topic only if it is known to exist. A proxy remembers that a topic is missing, which
    // would delay the first publish after `topology apply`.
    let topic = match (topics.first(), admin) {
        (Some(topic), Some(admin)) if matches!(admin.route(&topic.name).await, Ok(Some(_))) => {
            topic.name.as_str()
        }
        _ => PROBE_TOPIC,
    };

    // A slow proxy must not be reported as a missing one.
    let lookup_options = Options {
        connection_timeout: options.connection_timeout.max(lookup::timeout()),
        request_timeout: options.request_timeout.max(lookup::timeout()),
        ..options.clone()
    };
    // Declare no topics. The proxy sends the checks of a topic's undecided transactions to any producer that
    // declares it, and this one would not answer them.
    let producer = match Producer::start(&lookup_options, []).await {
        Ok(producer) => producer,
        Err(invalid) => return error(invalid.to_string(), "correct url and the TLS files"),
    };

    // Allow one request timeout for each proxy address.
    let deadline =
        options.addresses.iter().fold(Instant::now(), |end, _| end + lookup_options.request_timeout);
    let route = Box::pin(producer.route(topic, deadline)).await;
    match route.err()? {
        CallError::NotSent { reason } | CallError::Unknown { reason } => error(
            format!("no RocketMQ proxy answers at url, so no event can be published ({reason})"),
            "to publish without a proxy, remove url and set name_servers; or start a proxy (mqbroker --enable-proxy), \
             and write its gRPC address (port 8081) in url",
        ),
        CallError::Answered { code, message } if code == Code::UNAUTHORIZED => error(
            format!("the proxy rejects the credentials: {message}"),
            "correct the access key and the secret key in url",
        ),
        // The proxy works. A missing topic is left to the check of the name server, whose answer is more recent.
        CallError::Answered { .. } => None,
    }
}
