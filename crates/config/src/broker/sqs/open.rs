//! Converts the validated config of an SQS or SNS destination to the clients and options of its adapter in
//! `consign_broker`. Other code calls it through [`BrokerConfig`], which documents the methods.
//!
//! A route key is the name of a queue on SQS, and of a topic on SNS. Consumers read SQS queues in both cases.

use consign::adapters::AnyBroker;
use consign_broker::admin::{BrokerAdmin, Inspector, LoginAnswer};
use consign_broker::aws::administration::try_login;
use consign_broker::aws::destination::preview;
use consign_broker::aws::{self, Administration, Service, check_name, is_fifo};
use consign_broker::custom::CustomBroker;
use consign_broker::envelope::WireMessage;
use consign_core::event::Event;
use consign_core::finding::Finding;
use consign_core::relay::Order;
use consign_core::route::{DestinationName, Route, RouteTable, Rule, Template};

use super::AwsConfig;
use crate::TlsFiles;
use crate::broker::{At, BrokerConfig, Destinations, Reach, RouteTarget, Target, Work};
use crate::checker::Checker;
use crate::scratch::description::Scratch;
use crate::section::order::OrderPromise;
use crate::topology::publish_path::TargetProbe;

impl AwsConfig {
    fn administration(&self) -> Administration {
        Administration::new(self.broker.clone())
    }

    /// Validates `name`, the route key of the route or `dead_letter` at the config path `key`. A fixed name must be
    /// declared. A template must be written out and not left to the default, and must give legal names.
    fn check_target(&self, checker: &mut Checker<'_>, key: &str, name: &str) {
        let service = self.broker.connect.service;
        let noun = service.noun();
        // The key of a dead letter is never a template.
        if !name.contains('{') || !key.starts_with("route") {
            checker.known(
                key,
                name,
                &self.broker.route_keys(),
                &format!("add it to the {noun}s of the destination"),
            );
        } else if !checker.has(key) {
            let text = format!(
                "the route must name its {noun}: write key = \"orders\", or key = \"{{event_type}}\" for one {noun} \
                 per event type"
            );
            checker.reject(key, text);
        } else if Template::parse(name).is_ok()
            && check_name(
                service,
                &name.replace("{event_type}", "x").replace("{aggregate_type}", "x").replace("{outbox}", "x"),
            )
            .is_err()
        {
            let text = format!(
                "{name:?} does not give a legal {noun} name: use letters, digits, hyphens, underscores, \
                 {{event_type}}, {{aggregate_type}} and {{outbox}}"
            );
            checker.reject(key, text);
        }
    }
}

/// Returns false if every route that can lead to the topic has optional subscribers.
fn needs_subscriber(routes: &RouteTable, destination: &DestinationName, topic: &str) -> bool {
    let leads_here = |rule: &&Rule| {
        let key = rule.key.to_string();
        rule.destination == *destination && (key == topic || key.contains('{'))
    };
    let rules: Vec<&Rule> = routes.rules().iter().filter(leads_here).collect();
    rules.is_empty() || rules.iter().any(|rule| !routes.has_optional_subscribers(rule))
}

impl BrokerConfig for AwsConfig {
    fn queue_names(&self) -> Vec<&str> {
        self.broker.queues.iter().map(|queue| queue.name.as_str()).collect()
    }

    fn scratch(&self, name: &str, _: Option<u32>) -> Option<Scratch> {
        let keys = format!(
            "type = \"sqs\"\nlinger_milliseconds = {}\nqueue = [{{ name = {name:?} }}]",
            self.broker.linger.as_millis()
        );
        let connect = &self.broker.connect;
        (connect.service == Service::Sqs)
            .then(|| Scratch::new(name, connect.url(), &TlsFiles::default(), keys))
    }

    fn delete_scratch<'a>(&'a self, name: &'a str) -> Work<'a, ()> {
        Box::pin(async move { self.administration().delete_queue(name).await })
    }

    fn request_counter(&self) -> Option<fn() -> u64> {
        Some(aws::requests_sent)
    }

    fn message_bytes_max(&self) -> Option<usize> {
        Some(self.broker.message_bytes_max)
    }

    fn address(&self) -> Option<String> {
        Some(self.broker.connect.url())
    }

    fn reach(&self, key: &str, _: &str, queue: &str) -> Reach {
        match (self.broker.connect.service, self.broker.queue(queue)) {
            (Service::Sqs, _) => Reach::gets(key == queue),
            (Service::Sns, Some(queue)) if !queue.topics.is_empty() => {
                Reach::gets(queue.topics.iter().any(|topic| topic == key))
            }
            (Service::Sns, _) => Reach::Unknown,
        }
    }

    fn check_routes(
        &self,
        checker: &mut Checker<'_>,
        _: &DestinationName,
        _: &Destinations,
        _: Order,
        targets: &[Target],
    ) {
        for Target { key, topic, .. } in targets {
            let Some(name) = topic else { continue };
            self.check_target(checker, key, name);
        }
    }

    fn check_dead_letter(&self, checker: &mut Checker<'_>, key: &str, letter: &Route, queue: Option<&str>) {
        if queue.is_some_and(|queue| self.reach(&letter.key, "", queue) == Reach::Gets) {
            let text = format!(
                "{:?} leads to the queue that this consumer reads, so its dead letters would return forever: use \
                 another {}, or remove dead_letter",
                letter.key,
                self.broker.connect.service.noun()
            );
            checker.reject(&format!("{key}.dead_letter.key"), text);
        }
    }

    fn open<'a>(&'a self, _: At<'a>) -> Work<'a, Option<AnyBroker>> {
        Box::pin(async { Ok(Some(AnyBroker::Custom(CustomBroker::new(self.broker.clone())))) })
    }

    fn create_admin(&self, _: At<'_>) -> anyhow::Result<Option<Box<dyn BrokerAdmin>>> {
        Ok(Some(Box::new(self.administration())))
    }

    fn check<'a>(&'a self, At { config, name }: At<'a>) -> Work<'a, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = self.administration().check_topology(name).await?;
            // The adapter does not know the routes. Drop its finding about a topic that may have no subscribers.
            for topic in &self.broker.topics {
                let has_queue = self.broker.queues.iter().any(|queue| queue.topics.contains(topic));
                if !has_queue && !needs_subscriber(&config.routes, name, topic) {
                    findings.retain(|it| {
                        it.code != "subscription-missing" || it.subject != format!("topic {topic:?}")
                    });
                }
            }
            Ok(findings)
        })
    }

    fn create_inspector(&self) -> anyhow::Result<Option<Box<dyn Inspector>>> {
        Ok(Some(Box::new(self.administration())))
    }

    fn preview(&self, at: At<'_>, event: &Event, key: &str) -> Result<WireMessage, String> {
        preview(&self.broker, &at.sender(), event, key)
    }

    fn route_targets(&self, key: String) -> Vec<RouteTarget> {
        let server = self.broker.connect.url();
        vec![match self.broker.connect.service {
            Service::Sqs => RouteTarget::Queue { server, name: key },
            Service::Sns => RouteTarget::Topic { server, name: key },
        }]
    }

    fn check_order(&self, At { config, name }: At<'_>, promise: OrderPromise) -> Vec<Finding> {
        let noun = self.broker.connect.service.noun();
        let check = |rule: &Rule| {
            let subject = format!("route {:?}", rule.event_type);
            let key = rule.key.to_string();
            if is_fifo(&key) {
                let cause = format!("several requests to the {noun} {key:?} are in flight at once");
                // FIFO keeps the order of arrival, which is safe only if the relay waits for each confirm.
                return (promise == OrderPromise::InSequence).then(|| promise.warn(subject, &cause, None));
            }
            let step = format!("use a FIFO {noun}, whose name ends in .fifo");
            Some(promise.warn(subject, &format!("{key:?} is a standard {noun}"), Some(&step)))
        };
        config.routes.rules().iter().filter(|rule| rule.destination == *name).filter_map(check).collect()
    }

    fn probe_for(&self, key: &str) -> anyhow::Result<Option<TargetProbe>> {
        if self.broker.route_keys().contains(&key) {
            return Ok(None);
        }
        let service = self.broker.connect.service;
        let mut broker = aws::AwsBroker::new(self.broker.connect.clone());
        let missing_code = match service {
            Service::Sqs => {
                broker.queues.push(aws::Queue::new(key));
                "queue-missing"
            }
            Service::Sns => {
                broker.topics.push(key.into());
                "topic-missing"
            }
        };
        Ok(Some(TargetProbe {
            admin: Box::new(Administration::new(broker)),
            noun: service.noun(),
            missing_code,
        }))
    }

    fn try_login<'a>(&'a self, _: At<'a>) -> Work<'a, LoginAnswer> {
        Box::pin(async move { try_login(self.broker.clone()).await })
    }

    fn subscribed_keys(&self, queue: &str) -> Vec<&str> {
        let declared = self.broker.queue(queue).into_iter();
        declared.flat_map(|it| it.topics.iter().chain([&it.name])).map(String::as_str).collect()
    }
}
