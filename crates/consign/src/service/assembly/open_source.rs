//! Describes a consumer whose source the caller has opened. The lab and the benches wrap their sources.

use std::future::ready;
use std::num::NonZeroU16;
use std::sync::{Mutex, PoisonError};

use consign_broker::custom::{Connector, CustomBroker, CustomDestination, CustomSource, Opening};
use consign_core::consumer::ConsumerOrder;
use consign_core::declared::MessageFormat;
use consign_core::ports::Source;
use tokio::time::Instant;

use crate::adapters::{AnyBroker, Reader};

impl Reader {
    /// Describes a reader of `source`, which has its own limits. It cannot be opened again after a pause.
    pub fn from_source(consumer: &str, source: impl Source<Receipt: Sync> + Sync + 'static) -> Self {
        let source = OpenSource(Mutex::new(Some(CustomSource::new(source))));
        Self {
            broker: AnyBroker::Custom(CustomBroker::new(source)),
            broker_name: consumer.to_owned(),
            consumer: consumer.to_owned(),
            queue: consumer.to_owned(),
            event_types: None,
            prefetch: NonZeroU16::MAX,
            held_bytes: usize::MAX,
            format: MessageFormat::default(),
            order: ConsumerOrder::default(),
            reads_alone: false,
        }
    }
}

/// A broker that consists of one source.
struct OpenSource(Mutex<Option<CustomSource>>);

impl Connector for OpenSource {
    fn open_destination<'a>(&'a self, _: &'a str, _: Instant) -> Opening<'a, CustomDestination> {
        Box::pin(ready(Err("cannot publish to a source".into())))
    }

    fn open_source<'a>(&'a self, _: &'a str, _: NonZeroU16, _: usize) -> Opening<'a, CustomSource> {
        let source = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        Box::pin(ready(source.ok_or_else(|| "the source was closed, and cannot be opened again".into())))
    }
}
