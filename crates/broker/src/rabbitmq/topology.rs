//! What exchanges and queues must be: made by `apply`, compared by `check`, both over AMQP alone.
//!
//! AMQP shows whether a queue or exchange exists and whether it equals a declaration. It shows no bindings, no
//! policies and no cluster members; the findings say so instead of guessing.

mod argument;
mod bindings;
mod broker;
mod counter;
mod delivery_limit;
mod difference;
mod exchange;
mod mistakes;
mod queue;
mod rules;

use consign_amqp::{ConnectOptions, FieldTable};
use consign_core::finding::{Finding, Severity};

use super::connection::{way_in, with_causes};
use super::server::Server;
use broker::{Broker, Compared};
use difference::Difference;

pub use argument::queue_key;
pub use counter::QueueCounter;
pub use exchange::{Exchange, ExchangeKind};
pub use mistakes::Mistake;
pub use queue::{Binding, DeadLetterStrategy, HeadersBinding, Overflow, Queue, QueueKind};

/// Exchanges, and queues bound to them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    pub exchanges: Vec<Exchange>,
    pub queues: Vec<Queue>,
}

/// Why a topology could not be applied. What was declared before stays declared; applying again is safe.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopologyError {
    /// The broker cannot be reached, or the connection broke.
    #[error("the broker is unavailable: {0}")]
    Unavailable(String),
    /// Something of that name exists and is not what the topology says.
    #[error(
        "{subject} exists with another {argument}: the topology says {wanted}, the broker has {found}; {}",
        difference::fix(.argument, .found)
    )]
    Differs {
        /// `queue "points"` or `exchange "orders"`.
        subject: String,
        /// The argument that differs.
        argument: String,
        /// What the topology says.
        wanted: String,
        /// What the broker has.
        found: String,
    },
    /// The broker refused a declaration or a binding.
    #[error("the broker refused {subject}: {code} {text}{}", hint(.subject, *.code, .text))]
    Refused {
        /// What was to be made.
        subject: String,
        /// The AMQP reply code.
        code: u16,
        text: String,
    },
}

impl Topology {
    /// The same topology, with a consumer of `queue` that tries a message up to `attempts_max` times. The highest of
    /// several counts; a queue that the topology does not have is left out.
    #[must_use]
    pub fn consumed(mut self, queue: &str, attempts_max: u32) -> Self {
        for queue in self.queues.iter_mut().filter(|declared| declared.name == queue) {
            queue.attempts_max = queue.attempts_max.max(Some(attempts_max));
        }
        self
    }

    /// What is wrong with it on every version of the broker. Asks nobody.
    pub fn errors(&self) -> Vec<Finding> {
        let newest = rules::judge(self, &Server::rabbitmq(u32::MAX, 0));
        let mut everywhere = rules::judge(self, &Server::rabbitmq(3, 10));
        everywhere.retain(|finding| {
            let same = |newer: &Finding| newer.code == finding.code && newer.subject == finding.subject;
            finding.severity == Severity::Error && newest.iter().any(same)
        });
        everywhere
    }

    /// Declares everything that others do not. Idempotent: what exists as it must be is left alone, and nothing is ever
    /// deleted.
    ///
    /// A queue that was declared without a limit in the words of another version of the broker is an error in the log
    /// and in [`check`](Self::check), and none here: only a running consumer can empty it, so that it can be replaced.
    ///
    /// # Errors
    /// The broker is unavailable, refuses something, or has something else under a name. Everything else is declared all the
    /// same; this is the first failure, and the others are in the log.
    pub async fn apply(&self, connect: &ConnectOptions) -> Result<(), TopologyError> {
        let mut broker = open(connect).await?;
        let server = broker.server();
        let mut failures = Vec::new();
        for exchange in &self.exchanges {
            keep(&mut failures, apply_exchange(&mut broker, exchange).await)?;
        }
        for queue in &self.queues {
            keep(&mut failures, apply_queue(&mut broker, queue, &server).await)?;
        }
        let mut failures = failures.into_iter();
        let Some(first) = failures.next() else { return Ok(()) };
        failures
            .for_each(|error| tracing::error!(%error, "a further part of the topology could not be applied"));
        Err(first)
    }

    /// The errors that [`check`](Self::check) would report about what [`apply`](Self::apply) creates on this broker. Exchanges
    /// in `planned` count as existing. Changes nothing.
    ///
    /// # Errors
    /// The broker is unavailable.
    pub async fn errors_if_applied(
        &self,
        connect: &ConnectOptions,
        planned: &[&str],
    ) -> Result<Vec<Finding>, TopologyError> {
        let mut broker = open(connect).await?;
        let mut errors = rules::judge(self, &broker.server());
        errors.retain(|finding| finding.severity == Severity::Error);
        errors.extend(self.missing_elsewhere(&mut broker, planned).await?);
        Ok(errors)
    }

    /// Compares with the broker and judges the topology by the broker's version: durability, replication, what the
    /// delivery limit of every quorum queue is and where messages go beyond it, overflow. Changes nothing.
    pub async fn check(&self, connect: &ConnectOptions) -> Vec<Finding> {
        self.check_for(connect, None).await
    }

    /// The same for messages of this many bytes.
    pub async fn check_for(&self, connect: &ConnectOptions, message_bytes: Option<usize>) -> Vec<Finding> {
        let mut broker = match Broker::open(connect).await {
            Ok(broker) => broker,
            Err(error) => {
                return vec![unreachable_broker(connect, &broker::unreachable(&error), way_in(&error))];
            }
        };
        let server = broker.server();
        let mut findings = rules::judge(self, &server);
        findings.extend(message_bytes.and_then(|bytes| rules::judge_size(bytes, &server)));
        if let Err(error) = self.compare(&mut broker, &server, &mut findings).await {
            findings.push(unreachable_broker(connect, &error, "look into the broker's log, and try again"));
        }
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }

    async fn compare(
        &self,
        broker: &mut Broker,
        server: &Server,
        findings: &mut Vec<Finding>,
    ) -> Result<(), TopologyError> {
        for exchange in &self.exchanges {
            let compared = broker.compare_exchange(exchange).await?;
            let kind = &exchange.kind;
            let unknown = match &compared {
                Compared::Missing if !exchange.external && !kind.is_built_in() => broker.lacks(kind).await?,
                _ => None,
            };
            findings.push(match unknown {
                Some(text) => Finding::error(
                    "exchange-type-unknown",
                    format!("exchange {:?}", exchange.name),
                    format!("the broker cannot make it: {text}"),
                    plugin_fix(kind.as_str()),
                ),
                None => compared_finding("exchange", &exchange.name, exchange.external, compared),
            });
        }
        for queue in &self.queues {
            let compared = broker.compare_queue(queue, server).await?;
            let misunderstood = match &compared {
                Compared::Differs(Difference { argument, found, .. }) => {
                    delivery_limit::misunderstood(queue, server, argument, found)
                }
                Compared::Same | Compared::Missing | Compared::Refused { .. } => None,
            };
            findings.push(
                misunderstood
                    .unwrap_or_else(|| compared_finding("queue", &queue.name, queue.external, compared)),
            );
        }
        findings.extend(self.missing_elsewhere(broker, &[]).await?);
        if self.queues.iter().any(|queue| queue.bound_exchanges().next().is_some()) {
            findings.push(Finding::fine(
                "bindings-not-visible",
                "bindings",
                "AMQP shows no bindings: consign topology apply makes them again, and an unbound route is reported \
                 as unroutable by the first publish",
            ));
        }
        Ok(())
    }

    /// An error for each exchange that a queue names, and that neither the topology, `planned` nor the broker has.
    async fn missing_elsewhere(
        &self,
        broker: &mut Broker,
        planned: &[&str],
    ) -> Result<Vec<Finding>, TopologyError> {
        let mut findings = Vec::new();
        for name in self.exchanges_elsewhere().into_iter().filter(|name| !planned.contains(name)) {
            if broker.compare_exchange(&others(name)).await? == Compared::Missing {
                findings.push(Finding::error(
                    "exchange-missing",
                    format!("exchange {name:?}"),
                    "a queue of the topology names it, and the broker does not have it",
                    "add it to the destination's other_exchange, with a durable queue that is bound to it, and run consign topology \
                     apply; or let its owner create it",
                ));
            }
        }
        Ok(findings)
    }

    /// Exchanges that queues name and that are not in the list: bound to, or dead-lettered to.
    fn exchanges_elsewhere(&self) -> Vec<&str> {
        let queues = self.queues.iter();
        let mut names: Vec<&str> = queues
            .flat_map(|queue| {
                let dead_letters = queue.dead_letter_exchange.as_deref().filter(|_| !queue.external);
                queue.bound_exchanges().chain(dead_letters)
            })
            .filter(|name| !name.is_empty() && self.exchanges.iter().all(|exchange| exchange.name != *name))
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

async fn open(connect: &ConnectOptions) -> Result<Broker, TopologyError> {
    let opened = Broker::open(connect).await;
    opened.map_err(|error| TopologyError::Unavailable(format!("{}; {}", with_causes(&error), way_in(&error))))
}

/// Keeps a failure for later, unless nothing else can succeed either.
fn keep(failures: &mut Vec<TopologyError>, applied: Result<(), TopologyError>) -> Result<(), TopologyError> {
    match applied {
        Err(error @ TopologyError::Unavailable(_)) => return Err(error),
        Err(error) => failures.push(error),
        Ok(()) => {}
    }
    Ok(())
}

async fn apply_exchange(broker: &mut Broker, exchange: &Exchange) -> Result<(), TopologyError> {
    if exchange.external {
        return broker.require_exchange(&exchange.name).await;
    }
    broker.declare_exchange(&exchange.name, &exchange.declaration()).await
}

async fn apply_queue(broker: &mut Broker, queue: &Queue, server: &Server) -> Result<(), TopologyError> {
    if queue.external {
        broker.require_queue(&queue.name).await?;
    } else {
        let declared = broker.declare_queue(&queue.name, &queue.declaration(server)).await;
        declared.or_else(|error| accept_misunderstood(queue, server, error))?;
    }
    for Binding { exchange, key } in &queue.bindings {
        broker.bind(&queue.name, exchange, key, &FieldTable::new()).await?;
    }
    for HeadersBinding { exchange, arguments } in &queue.headers_bindings {
        broker.bind(&queue.name, exchange, "", arguments).await?;
    }
    Ok(())
}

/// An exchange of which only the name is known.
fn others(name: &str) -> Exchange {
    Exchange { external: true, ..Exchange::durable(name, ExchangeKind::Topic) }
}

/// Lets a queue be that was made for the same wish, and says what is wrong with it.
fn accept_misunderstood(queue: &Queue, server: &Server, error: TopologyError) -> Result<(), TopologyError> {
    let unlimited = queue.delivery_limit.is_some_and(|limit| limit < 0);
    if let TopologyError::Differs { argument, found, .. } = &error
        && unlimited
        && let Some(finding) = delivery_limit::misunderstood(queue, server, argument, found)
    {
        let Finding { text, fix, .. } = finding;
        tracing::error!(queue = %queue.name, text, fix, "a queue has another delivery limit than the topology says");
        return Ok(());
    }
    Err(error)
}

fn unreachable_broker(connect: &ConnectOptions, error: &TopologyError, fix: &str) -> Finding {
    Finding::error("broker-unreachable", connect.to_string(), error.to_string(), fix)
}

/// What to do about something of others that is not there.
const NOT_THERE: &str =
    "ask its owner to create it, or remove external = true and run consign topology apply";
/// What to do about a queue that belongs to a connection.
const NOT_EXCLUSIVE: &str = "let its owner declare it without exclusive, or use a queue of your own";

fn compared_finding(what: &str, name: &str, external: bool, compared: Compared) -> Finding {
    let subject = format!("{what} {name:?}");
    let (missing, differs, same) = match what {
        "queue" => ("queue-missing", "queue-differs", "queue-as-configured"),
        _ => ("exchange-missing", "exchange-differs", "exchange-as-configured"),
    };
    match compared {
        Compared::Same if external => Finding::fine(same, subject, "is there; others say what it is"),
        Compared::Same => {
            Finding::fine(same, subject, "exists as configured; policies are not visible over AMQP")
        }
        Compared::Missing if external => Finding::error(
            missing,
            subject,
            "the broker does not have it, and others create it (external = true)",
            NOT_THERE,
        ),
        Compared::Missing if name.starts_with("amq.") => Finding::error(
            missing,
            subject,
            "the broker does not have it, and keeps names that begin with \"amq.\" for itself",
            "give it another name",
        ),
        Compared::Missing => {
            Finding::error(missing, subject, "the broker does not have it", "run consign topology apply")
        }
        Compared::Differs(difference) => difference.finding(differs, subject),
        Compared::Refused { code: 404, text } => Finding::error(
            "queue-unavailable",
            subject,
            format!("the broker has it and cannot use it: {text}"),
            "start the node that it lives on, or look into the broker's log; do not declare it again",
        ),
        Compared::Refused { code: 405, text } => Finding::error(
            "queue-exclusive",
            subject,
            format!("only the connection that declared it may use it: {text}"),
            NOT_EXCLUSIVE,
        ),
        Compared::Refused { code, text } => Finding::warning(
            "not-comparable",
            subject,
            format!("the broker refused the comparison: {code} {text}"),
            "write external = true if others create it, or run the check as a user with the configure permission",
        ),
    }
}

/// What to do about the broker's words, where they do not say it.
fn hint(subject: &str, code: u16, text: &str) -> String {
    if let Some((kind, _)) = text.split_once("exchange type '").and_then(|(_, rest)| rest.split_once('\'')) {
        return format!("; {}", plugin_fix(kind));
    }
    let fix = match code {
        403 if text.contains("reserved prefix") => {
            "write external = true if others create it, or give it another name"
        }
        403 => {
            "write external = true if others create it, or apply the topology as a user with the configure permission"
        }
        404 if subject.starts_with(broker::BINDING) => {
            "add the exchange to the destination's other_exchange, or let its owner create it"
        }
        404 if text.contains("no queue '") || text.contains("no exchange '") => NOT_THERE,
        405 => NOT_EXCLUSIVE,
        _ => return String::new(),
    };
    format!("; {fix}")
}

fn plugin_fix(kind: &str) -> String {
    match kind {
        "x-consistent-hash" => {
            "enable its plugin: rabbitmq-plugins enable rabbitmq_consistent_hash_exchange".to_owned()
        }
        _ => format!("enable the plugin that brings the type {kind}, with rabbitmq-plugins enable"),
    }
}
