//! RabbitMQ behind [`BrokerConfig`].

use consign::adapters::AnyBroker;
use consign_broker::rabbitmq::{ConnectOptions, DestinationOptions, QueueCounter, QueueKind, Topology};
use consign_core::finding::{Finding, Severity};
use consign_store::diagnostic::counted;

use super::{RabbitMqConfig, connect_options, errors, order, reach, timeout_in_milliseconds, topology};
use crate::broker::{At, BrokerConfig, Counter, QueueDepth, QueueInfo, Reach, Reader, Work};
use crate::checker::Checker;
use crate::scratch::Scratch;

impl RabbitMqConfig {
    fn connect(&self) -> anyhow::Result<ConnectOptions> {
        connect_options(&self.url, &self.tls)
    }
}

impl BrokerConfig for RabbitMqConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.topology.queues.iter().map(|queue| queue.name.as_str()).collect()
    }

    fn scratch(&self, name: &str, _: Option<u32>) -> Option<Scratch> {
        let keys = format!(
            "type = \"rabbitmq\"\nchannels = {}\nexchange = {{ name = {name:?} }}\n\
             queue = [{{ name = {name:?}, type = \"quorum\", bindings = [\"#\"] }}]",
            self.channels
        );
        Some(Scratch::new(name, self.url.expose(), &self.tls, keys))
    }

    fn delete_scratch<'a>(&'a self, name: &'a str) -> Work<'a, ()> {
        Box::pin(async {
            let connection = consign_amqp::Connection::open(&self.connect()?).await?;
            let channel = connection.open_channel().await?;
            channel.queue_delete(name, false, false).await?;
            channel.exchange_delete(name, false).await?;
            connection.close(std::time::Duration::from_secs(5)).await;
            Ok(())
        })
    }

    fn message_bytes_max(&self) -> Option<usize> {
        self.message_bytes_max
    }

    fn address(&self) -> Option<String> {
        let port = self.url.port.unwrap_or(if self.url.scheme == "amqps" { 5671 } else { 5672 });
        Some(format!("{}:{port}/{}", self.url.host.to_lowercase(), self.url.path.as_deref().unwrap_or("/")))
    }

    fn identity(&self) -> Option<String> {
        Some(self.exchange()?.name.clone())
    }

    fn reach(&self, key: &str, _: &str, queue: &str) -> Reach {
        reach::of(self, key, queue)
    }

    fn queues_for<'a>(&'a self, key: &'a str) -> Vec<&'a str> {
        if self.exchange().is_some() { self.queue_names() } else { vec![key] }
    }

    /// The semantic conventions name a destination `{exchange}:{routing key}` and leave out empty parts.
    fn span_address<'a>(&self, key: &'a str) -> (String, Option<&'a str>) {
        let key = Some(key).filter(|key| !key.is_empty());
        let parts: Vec<&str> =
            self.exchange().map(|exchange| exchange.name.as_str()).into_iter().chain(key).collect();
        (if parts.is_empty() { "amq.default".into() } else { parts.join(":") }, key)
    }

    fn check_consumer(&self, checker: &mut Checker<'_>, key: &str, reader: &Reader<'_>) {
        let name = reader.queue;
        if !reader.external
            && self.topology.queues.iter().any(|it| it.name == name && it.kind == QueueKind::Stream)
        {
            let text = format!(
                "{name:?} is a stream, which does not track acknowledgements: consume from a quorum queue"
            );
            checker.reject(&format!("{key}.queue"), text);
        }
    }

    fn open<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async move {
            for Finding { subject, text, fix, .. } in errors(name, self) {
                tracing::error!(destination = %name, subject, text, fix, "the destination is misconfigured");
            }
            let exchange = self.exchange().map_or("", |exchange| &exchange.name);
            let mut options = DestinationOptions::new(self.connect()?, exchange);
            options.channels = self.channels;
            options.content_type = config.written.content_type(name.as_str());
            options.message_bytes_max = self.message_bytes_max;
            Ok(Some(AnyBroker::RabbitMq(Box::new(options))))
        })
    }

    fn check<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let connect = self.connect()?;
            let consumers = config.own_consumers().filter(|consumer| consumer.source == *name);
            let wanted = consumers.fold(self.topology.clone(), |topology, consumer| {
                topology.consumed(&consumer.queue, consumer.attempts_max)
            });
            let mut findings = Vec::from_iter(timeout_in_milliseconds(name, &connect));
            findings.extend(order::findings(config, name, self));
            findings.extend(wanted.check_for(&connect, self.message_bytes_max).await);
            for finding in topology::external_queues(config, name, &wanted) {
                // Both findings ask for a dead-letter exchange.
                findings
                    .retain(|other| other.code != "delivery-limit-loses" || other.subject != finding.subject);
                findings.push(finding);
            }
            Ok(findings)
        })
    }

    fn unreachable<'a>(&'a self, _: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async {
            let connect = self.connect()?;
            let findings = Topology::default().check(&connect).await;
            Ok(findings.into_iter().find(|it| it.severity == Severity::Error).map(|finding| finding.text))
        })
    }

    fn errors_if_applied<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let connect = self.connect()?;
            let planned = topology::planned_exchanges(at.config, &connect);
            Ok(self.topology.errors_if_applied(&connect, &planned).await?)
        })
    }

    fn apply<'a>(&'a self, _: At<'a>) -> Work<'a, Option<String>> {
        Box::pin(async {
            self.topology.apply(&self.connect()?).await?;
            let Topology { exchanges, queues } = &self.topology;
            let (exchanges, queues) = (counted(exchanges.len(), "exchange"), counted(queues.len(), "queue"));
            Ok(Some(format!("{exchanges} and {queues} are as configured")))
        })
    }

    fn counter(&self, _: &AnyBroker) -> anyhow::Result<Option<Box<dyn Counter>>> {
        Ok(Some(Box::new(QueueCounter::new(self.connect()?, "consign metrics"))))
    }

    fn find<'a>(&'a self, queue: &'a str, _: &'a str) -> Work<'a, QueueInfo> {
        Box::pin(async {
            let status =
                QueueCounter::count(&mut QueueCounter::new(self.connect()?, "consign trace"), queue).await?;
            Ok(status.map_or(QueueInfo::Hidden, |it| QueueInfo::Depth {
                messages: it.messages,
                consumers: it.consumers,
            }))
        })
    }
}

impl Counter for QueueCounter {
    fn count<'a>(&'a mut self, queue: &'a str) -> Work<'a, Option<QueueDepth>> {
        Box::pin(async {
            let status = Self::count(self, queue).await?;
            Ok(status.map(|it| QueueDepth {
                messages: it.messages.into(),
                consumers: Some(it.consumers.into()),
                partitions: None,
            }))
        })
    }
}
