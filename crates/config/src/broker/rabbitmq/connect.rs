//! Client options for a RabbitMQ destination, and the checks that need no connection to the broker.

use consign_broker::rabbitmq::{CONNECTION_TIMEOUT_MAX, ConnectOptions};
use consign_core::finding::Finding;
use consign_core::route::DestinationName;

use super::{ConnectionUrl, RabbitMqConfig, TlsFiles};

/// Converts a RabbitMQ URL to client options. Fails if the query is invalid.
pub fn connect_options(url: &ConnectionUrl, tls: &TlsFiles) -> anyhow::Result<ConnectOptions> {
    let encrypted = url.scheme == "amqps";
    let mut options = ConnectOptions {
        host: url.host.clone(),
        port: url.port.unwrap_or(if encrypted { 5671 } else { 5672 }),
        user: url.user.clone().unwrap_or_else(|| "guest".into()),
        password: url.client_password().unwrap_or_else(|| "guest".into()),
        virtual_host: url.path.clone().unwrap_or_else(|| "/".into()),
        tls: encrypted.then(|| tls.options()),
        ..ConnectOptions::default()
    };
    for (key, value) in &url.query {
        // Errors must not quote the query: it may be the rest of a password with an unescaped `?`.
        anyhow::ensure!(
            matches!(key.as_str(), "heartbeat" | "connection_timeout"),
            "the URL has an unknown query parameter: use heartbeat or connection_timeout"
        );
        let taken = options.set(key, value.clone());
        anyhow::ensure!(taken.is_ok(), "{key} in the URL is not a whole number of seconds up to 65535");
    }
    Ok(options)
}

/// Returns the configuration errors that apply to every broker version. They do not prevent startup.
pub fn errors(name: &DestinationName, broker: &RabbitMqConfig) -> Vec<Finding> {
    let mut errors = broker.topology.errors();
    let connect = connect_options(&broker.url, &broker.tls);
    errors.extend(connect.ok().and_then(|connect| timeout_in_milliseconds(name, &connect)));
    errors
}

/// Reports a timeout that looks like milliseconds, the unit that `RabbitMQ`'s own tools use in URLs.
pub fn timeout_in_milliseconds(name: &DestinationName, connect: &ConnectOptions) -> Option<Finding> {
    let written = connect.connection_timeout.as_secs();
    let longest = CONNECTION_TIMEOUT_MAX.as_secs();
    (written > longest).then(|| {
        Finding::error(
            "connection-timeout-unit",
            name.as_str(),
            format!("connection_timeout={written} in the URL is read as seconds and capped at {longest}"),
            format!(
                "write connection_timeout={}, if you meant milliseconds as in RabbitMQ's own URLs",
                written.div_ceil(1000)
            ),
        )
    })
}
