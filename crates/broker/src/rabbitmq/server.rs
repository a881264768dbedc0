//! The broker's product and version, and the behaviour that depends on them.

use consign_amqp::ServerInfo;

#[derive(Clone, Debug)]
pub(super) struct ServerRelease {
    pub product: String,
    /// The version as the broker reports it.
    pub text: String,
    /// The major and minor version. A part that cannot be parsed is 0.
    version: (u32, u32),
}

impl ServerRelease {
    pub fn new(info: &ServerInfo) -> Self {
        let mut parts = info.version.split(['.', '-', '+']).map_while(|part| part.parse().ok());
        let version = (parts.next().unwrap_or(0), parts.next().unwrap_or(0));
        Self { product: info.product.clone(), text: info.version.clone(), version }
    }

    pub fn rabbitmq(major: u32, minor: u32) -> Self {
        Self { product: "RabbitMQ".to_owned(), text: format!("{major}.{minor}"), version: (major, minor) }
    }

    pub fn is_at_least(&self, major: u32, minor: u32) -> bool {
        self.version >= (major, minor)
    }

    /// Returns the default `max_message_size` of this version.
    pub fn message_bytes_max(&self) -> usize {
        const FROM_4: usize = 16 * 1024 * 1024;
        const BEFORE_4: usize = 128 * 1024 * 1024;
        if self.product == "RabbitMQ" && self.is_at_least(4, 0) { FROM_4 } else { BEFORE_4 }
    }

    /// Returns whether `basic.nack` requeues a message at its original position without counting the
    /// delivery.
    ///
    /// Closing a channel preserves positions on every version, but quorum queues count the deliveries. Before
    /// 4.3 they count a nack too, and a quorum queue without a delivery limit moves a nacked message behind
    /// its whole backlog (`#requeue{}` in RabbitMQ's `rabbit_fifo.erl`).
    pub fn nack_leaves_no_trace(&self) -> bool {
        self.is_at_least(4, 3)
    }
}
