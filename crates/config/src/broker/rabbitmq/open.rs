//! Converts the validated config of a RabbitMQ destination to the clients and options of its adapter in
//! `consign_broker`. Other code calls it through [`BrokerConfig`], which documents the methods.
//!
//! A route key is the routing key for the destination's exchange. Without an exchange, it is the name of a queue.

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, Inspector, LoginAnswer, QueueRefusal};
use consign_broker::envelope::WireMessage;
use consign_broker::rabbitmq::administration::try_login;
use consign_broker::rabbitmq::publisher::preview;
use consign_broker::rabbitmq::resend::{ResendFailure, resend as resend_to_rabbitmq};
use consign_broker::rabbitmq::{
    Administration, ConnectOptions, DestinationOptions, Queue, QueueKind, Topology,
};
use consign_core::event::Event;
use consign_core::finding::Finding;

use super::{
    RabbitMqConfig, connect_options, dead_letters, errors, order, reach, timeout_in_milliseconds, topology,
};
use crate::broker::{At, BrokerConfig, Reach, Reader, RouteTarget, Work};
use crate::checker::Checker;
use crate::scratch::description::Scratch;
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;

impl RabbitMqConfig {
    fn connect(&self) -> anyhow::Result<ConnectOptions> {
        connect_options(&self.url, &self.tls)
    }

    fn destination_options(&self, at: At<'_>) -> anyhow::Result<DestinationOptions> {
        let exchange = self.exchange().map_or("", |exchange| &exchange.name);
        let mut options = DestinationOptions::new(self.connect()?, exchange);
        options.channels = self.channels;
        options.content_type.clone_from(&self.content_type);
        options.message_bytes_max = self.message_bytes_max;
        options.lean_properties = self.lean_properties;
        options.topology = self.topology.clone();
        options.source = at.sender().into();
        Ok(options)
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
            Administration::new(self.connect()?, Topology::default()).delete_queue_and_exchange(name).await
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
        reach::find_reach(self, key, queue)
    }

    fn queues_for<'a>(&'a self, key: &'a str) -> Vec<&'a str> {
        if self.exchange().is_some() { self.queue_names() } else { vec![key] }
    }

    fn dead_letter_queue(&self, queue: &str) -> Option<&str> {
        dead_letters::queue_of(self, queue)
    }

    fn is_default_dead_queue(&self, queue: &str) -> bool {
        let queues = &self.topology.queues;
        queues.iter().any(|it| it.default_dead_queue.as_deref() == Some(queue))
            && queues.iter().all(|it| it.name != queue)
    }

    fn prefer_single_active(&mut self, queue: &str) {
        self.topology.prefer_single_active(queue);
    }

    fn has_competing_readers(&self, queue: &str) -> bool {
        self.competing_queues.iter().any(|name| name == queue)
    }

    fn spreads_over_readers<'a>(&'a self, queue: &'a str) -> Work<'a, bool> {
        Box::pin(async move {
            let connect = self.connect()?;
            Ok(self.topology.find_single_active(queue, &connect).await == Some(false))
        })
    }

    fn keeps_returned_messages(&self, queue: &str) -> bool {
        let declared = self.topology.queues.iter().find(|declared| declared.name == queue);
        // A quorum queue counts each return towards its delivery limit, and -1 means no limit. The settings of an
        // `external` queue, which is declared elsewhere, are unknown.
        self.is_default_dead_queue(queue)
            || declared.is_some_and(|it| {
                !it.external && (it.kind == QueueKind::Classic || it.delivery_limit == Some(-1))
            })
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
        if !reader.external && self.lean_properties {
            let text = "has lean_properties, which omits the headers from which this consumer reads an event's \
                aggregate, business key and time: remove lean_properties";
            checker.reject(&format!("{key}.source"), text.to_owned());
        }
    }

    fn open<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async move {
            for Finding { subject, text, fix, .. } in errors(name, self) {
                tracing::error!(destination = %name, subject, text, fix, "the destination is misconfigured");
            }
            let options = self.destination_options(At { config, name })?;
            Ok(Some(AnyBroker::RabbitMq(Box::new(options))))
        })
    }

    fn create_admin(&self, at: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(topology::to_administration(self, at)?)))
    }

    fn unread_backlogs<'a>(&'a self, queues: Vec<&'a str>) -> Work<'a, Vec<(&'a str, u64)>> {
        Box::pin(async move {
            let mut backlogs = Vec::new();
            let counter = self.create_inspector()?.and_then(|inspector| inspector.create_counter());
            let Some(mut counter) = counter else { return Ok(backlogs) };
            for queue in queues {
                let depth = match counter.read_depth(queue).await {
                    // The topology's findings report this queue.
                    Err(error) if error.is::<QueueRefusal>() => continue,
                    depth => depth?,
                };
                let unread = depth.filter(|depth| depth.consumers == Some(0) && depth.messages > 0);
                backlogs.extend(unread.map(|depth| (queue, depth.messages)));
            }
            Ok(backlogs)
        })
    }

    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        Ok(Some(Box::new(Administration::new(self.connect()?, Topology::default()))))
    }

    fn check<'a>(&'a self, at: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let administration = topology::to_administration(self, at)?;
            let mut findings = Vec::from_iter(timeout_in_milliseconds(at.name, &administration.connect));
            findings.extend(administration.check_topology(at.name).await?);
            Ok(findings)
        })
    }

    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String> {
        let options = self.destination_options(at).map_err(|error| error.to_string())?;
        preview(&options, event, key)
    }

    fn route_targets(&self, key: String) -> Vec<RouteTarget> {
        // The address ends with a slash and the virtual host, whose default name is another slash.
        let server = format!("amqp://{}", self.address().unwrap_or_default().trim_end_matches('/'));
        vec![match self.exchange() {
            Some(exchange) => RouteTarget::Exchange { server, name: exchange.name.clone(), routing_key: key },
            None => RouteTarget::Queue { server, name: key },
        }]
    }

    fn can_address_queue(&self) -> bool {
        true
    }

    fn resend_to_queue<'a>(
        &'a self,
        at: At<'a>,
        queue: &'a str,
        events: &'a [(Event, String)],
    ) -> Work<'a, Vec<Result<(), ResendFailure>>> {
        Box::pin(async move { resend_to_rabbitmq(&self.destination_options(at)?, queue, events).await })
    }

    fn check_order(&self, at: At<'_>, _: OrderPromise) -> Vec<Finding> {
        order::findings(at.config, at.name, self)
    }

    fn probe_for(&self, key: &str) -> anyhow::Result<Option<TargetProbe>> {
        // Only an undeclared queue behind the default exchange needs a probe. With another exchange the queue is
        // unknown, because AMQP does not report bindings.
        if self.exchange().is_some() || self.queue_names().contains(&key) {
            return Ok(None);
        }
        let mut queue = Queue::durable(key, QueueKind::Quorum);
        queue.external = true;
        let admin =
            Administration::new(self.connect()?, Topology { exchanges: Vec::new(), queues: vec![queue] });
        Ok(Some(TargetProbe { admin: Box::new(admin), noun: "queue", missing_code: "queue-missing" }))
    }

    fn try_login<'a>(&'a self, _: At<'a>) -> Work<'a, LoginAnswer> {
        Box::pin(async move { try_login(self.connect()?).await })
    }

    fn subscribed_keys(&self, queue: &str) -> Vec<&str> {
        let declared = self.topology.queues.iter().filter(|it| it.name == queue);
        declared.flat_map(|it| &it.bindings).map(|binding| binding.key.as_str()).collect()
    }
}
