//! Opens queues that have a single active consumer.

use std::future::ready;
use std::num::NonZeroU16;

use consign_amqp::ConnectOptions;
use tokio::time::Instant;

use super::{RabbitMqSource, SourceOptions};
use crate::custom::{Connector, CustomDestination, CustomSource, Opening};

/// Opens sources that stay the queue's active consumer until they close, so that a shutdown keeps the order.
pub fn single_active_connector(options: ConnectOptions) -> impl Connector {
    SingleActiveConnector(options)
}

#[derive(Debug)]
struct SingleActiveConnector(ConnectOptions);

impl Connector for SingleActiveConnector {
    fn open_destination<'a>(&'a self, _: &'a str, _: Instant) -> Opening<'a, CustomDestination> {
        Box::pin(ready(Err("cannot publish through a consumer's connection".into())))
    }

    fn open_source<'a>(
        &'a self,
        queue: &'a str,
        prefetch: NonZeroU16,
        held_bytes: usize,
    ) -> Opening<'a, CustomSource> {
        let options = SourceOptions { connect: self.0.clone(), queue: queue.into(), prefetch };
        let source = RabbitMqSource::new(options).holding(held_bytes).single_active();
        Box::pin(ready(Ok(CustomSource::new(source))))
    }
}
