//! Tests the path that publishes through a proxy, by querying routes over gRPC.

use consign_core::finding::Finding;
use consign_rocketmq::admin::Admin;
use consign_rocketmq::{CallError, Code, Options, Producer};
use consign_socket::internal::lookup;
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
    // A proxy remembers that a topic is missing, which would delay the first publish after `topology apply`.
    let topic = match (topics.first(), admin) {
        (Some(topic), Some(admin)) if matches!(admin.route(&topic.name).await, Ok(Some(_))) => {
            topic.name.as_str()
        }
        _ => PROBE_TOPIC,
    };
    // A slow proxy must not be reported as a missing one.
    let patient = Options {
        connection_timeout: options.connection_timeout.max(lookup::timeout()),
        request_timeout: options.request_timeout.max(lookup::timeout()),
        ..options.clone()
    };
    // A producer that declared a topic would take check-backs from the process that answers them.
    let producer = match Producer::start(&patient, []).await {
        Ok(producer) => producer,
        Err(invalid) => return error(invalid.to_string(), "correct url and the TLS files"),
    };
    let deadline = options.addresses.iter().fold(Instant::now(), |end, _| end + patient.request_timeout);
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
        // The name server's answer about a topic is more recent than the proxy's.
        CallError::Answered { .. } => None,
    }
}
