//! The required exchanges and queues. `apply` declares them and `check` compares them, both using only AMQP.
//!
//! AMQP can show whether a queue or exchange exists and matches a declaration. It cannot show bindings,
//! policies or cluster members, so the findings state that these were not checked.
//!
//! An *external* queue or exchange (`declared_elsewhere` in the config) is created by another application, so only
//! its existence is checked. `broker` makes the AMQP calls, and `rules` checks the settings without I/O.

mod argument;
mod bindings;
mod broker;
mod counter;
mod defaults;
mod delivery_limit;
mod difference;
mod exchange;
mod queue;
mod rules;
mod validation;

use consign_amqp::{ConnectError, ConnectOptions, FieldTable};
use consign_core::finding::{Finding, Severity};

use super::connection::{connect_advice, with_causes};
use super::server::ServerRelease;
use broker::{DeclarationMatch, TopologyClient};
use difference::ArgumentDifference;

pub use argument::queue_key;
pub use counter::QueueCounter;
pub use exchange::{Exchange, ExchangeKind};
pub use queue::{Binding, DeadLetterStrategy, HeadersBinding, Overflow, Queue, QueueKind};
pub use validation::Mistake;

// AMQP reply codes.
const ACCESS_REFUSED: u16 = 403;
const NOT_FOUND: u16 = 404;
const RESOURCE_LOCKED: u16 = 405;

/// A set of exchanges and the queues bound to them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    pub exchanges: Vec<Exchange>,
    pub queues: Vec<Queue>,
}

/// An error while applying a topology. Earlier declarations remain, and it is safe to apply again.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopologyError {
    /// The broker is unreachable, or the connection was lost.
    #[error("the broker is unavailable: {0}")]
    Unavailable(String),
    /// A queue or exchange exists with different settings.
    #[error(
        "{subject} exists with a different {argument}: the topology has {wanted}, the broker has {found}; {}",
        difference::fix(.argument, .found)
    )]
    Differs {
        /// The object, such as `queue "points"` or `exchange "orders"`.
        subject: String,
        /// The argument that differs.
        argument: String,
        /// The value in the topology.
        wanted: String,
        /// The value on the broker.
        found: String,
    },
    /// The broker rejected a declaration or a binding.
    #[error("the broker rejected {subject}: {code} {text}{}", hint(.subject, *.code, .text))]
    Refused {
        /// The queue, exchange or binding that was being declared.
        subject: String,
        /// The AMQP reply code.
        code: u16,
        text: String,
    },
}

impl Topology {
    /// Records that a consumer of `queue` attempts each message up to `attempts_max` times. With several
    /// consumers the highest value applies. Does nothing if the topology has no such queue.
    #[must_use]
    pub fn consumed(mut self, queue: &str, attempts_max: u32) -> Self {
        for queue in self.queues.iter_mut().filter(|declared| declared.name == queue) {
            queue.attempts_max = queue.attempts_max.max(Some(attempts_max));
        }
        self
    }

    /// Returns the errors that apply on every broker version, without connecting to a broker.
    pub fn errors(&self) -> Vec<Finding> {
        // An error that both the newest and the oldest supported version have is taken to apply to all.
        let newest = rules::judge(self, &ServerRelease::rabbitmq(u32::MAX, 0));
        let mut everywhere = rules::judge(self, &ServerRelease::rabbitmq(3, 10));
        everywhere.retain(|finding| {
            let same = |newer: &Finding| newer.code == finding.code && newer.subject == finding.subject;
            finding.severity == Severity::Error && newest.iter().any(same)
        });
        everywhere
    }

    /// Declares the bindings and all exchanges and queues that are not external. Idempotent; never deletes
    /// anything.
    ///
    /// If an existing queue expresses "no delivery limit" in the form of another RabbitMQ version, this
    /// method only logs an error ([`check`](Self::check) reports it too). It does not fail, because a
    /// consumer must be able to start and drain the queue before the queue can be replaced.
    ///
    /// # Errors
    /// The broker is unavailable, rejects a declaration, or has an object with different settings. The
    /// remaining objects are still declared. The first error is returned and the others are logged.
    pub async fn apply(&self, connect: &ConnectOptions) -> Result<(), TopologyError> {
        self.apply_on(open(connect).await?).await
    }

    /// Like [`Self::apply`], but a refused login or certificate is not [`TopologyError::Unavailable`], so that the
    /// caller does not wait for it to end.
    pub(super) async fn apply_unless_refused(&self, connect: &ConnectOptions) -> anyhow::Result<()> {
        match TopologyClient::open(connect).await {
            Ok(broker) => Ok(self.apply_on(broker).await?),
            Err(error) if broker::is_outage(&error) => {
                Err(TopologyError::Unavailable(with_advice(&error)).into())
            }
            Err(error) => anyhow::bail!("cannot connect to the broker: {}", with_advice(&error)),
        }
    }

    async fn apply_on(&self, mut broker: TopologyClient) -> Result<(), TopologyError> {
        let server = broker.server();
        let mut failures = Vec::new();
        for exchange in &self.exchanges {
            collect_failure(&mut failures, apply_exchange(&mut broker, exchange).await)?;
        }
        for queue in &self.resolve(&mut broker).await?.queues {
            collect_failure(&mut failures, apply_queue(&mut broker, queue, &server).await)?;
        }
        let mut failures = failures.into_iter();
        let Some(first) = failures.next() else { return Ok(()) };
        failures.for_each(|error| tracing::error!(%error, "cannot apply another part of the topology"));
        Err(first)
    }

    /// Returns the errors that [`check`](Self::check) would report after [`apply`](Self::apply), without
    /// changing the broker. Exchanges in `planned` are assumed to exist. Fails if the broker is unavailable.
    pub async fn errors_if_applied(
        &self,
        connect: &ConnectOptions,
        planned: &[&str],
    ) -> Result<Vec<Finding>, TopologyError> {
        let mut broker = open(connect).await?;
        let mut errors = rules::judge(self, &broker.server());
        errors.retain(|finding| finding.severity == Severity::Error);
        errors.extend(self.check_unlisted_exchanges(&mut broker, planned).await?);
        Ok(errors)
    }

    /// Compares the topology with the broker, without changing anything. Also checks durability, replication,
    /// delivery limits, dead-lettering and overflow for the broker's version.
    pub async fn check(&self, connect: &ConnectOptions) -> Vec<Finding> {
        self.check_for(connect, None, &[]).await
    }

    /// Like [`check`](Self::check), and also compares `message_bytes` with the broker's default size limit.
    /// `read_by_others` names the queues whose consumer is not consign's.
    pub async fn check_for(
        &self,
        connect: &ConnectOptions,
        message_bytes: Option<usize>,
        read_by_others: &[String],
    ) -> Vec<Finding> {
        let mut broker = match TopologyClient::open(connect).await {
            Ok(broker) => broker,
            Err(error) => {
                return vec![unreachable_broker(
                    connect,
                    &broker::unreachable(&error),
                    connect_advice(&error),
                )];
            }
        };
        let server = broker.server();
        let lost_broker = |error| unreachable_broker(connect, &error, "check the broker's log and try again");
        let resolved = match self.resolve(&mut broker).await {
            Ok(resolved) => resolved,
            Err(error) => return vec![lost_broker(error)],
        };

        let mut findings = rules::judge(&resolved, &server);
        findings.extend(message_bytes.and_then(|bytes| rules::judge_size(bytes, &server)));
        let unattended = resolved.queues.iter().filter(|queue| read_by_others.contains(&queue.name));
        for finding in unattended.filter_map(|queue| delivery_limit::check_poison_protection(queue, &server))
        {
            // Both findings ask for a dead-letter exchange.
            findings.retain(|other| other.code != "delivery-limit-loses" || other.subject != finding.subject);
            findings.push(finding);
        }
        if let Err(error) = resolved.compare(&mut broker, &server, &mut findings).await {
            findings.push(lost_broker(error));
        }
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        findings
    }

    /// Adds a finding for each exchange and queue that says whether it exists as declared. Fails if the
    /// broker becomes unavailable.
    async fn compare(
        &self,
        broker: &mut TopologyClient,
        server: &ServerRelease,
        findings: &mut Vec<Finding>,
    ) -> Result<(), TopologyError> {
        for exchange in &self.exchanges {
            let compared = broker.compare_exchange(exchange).await?;
            let kind = &exchange.kind;
            let unknown = match &compared {
                DeclarationMatch::Missing if !exchange.external && !kind.is_built_in() => {
                    broker.unsupported_type(kind).await?
                }
                _ => None,
            };
            findings.push(match unknown {
                Some(text) => Finding::error(
                    "exchange-type-unknown",
                    format!("exchange {:?}", exchange.name),
                    format!("the broker does not support this exchange type: {text}"),
                    plugin_fix(kind.as_str()),
                ),
                None => compared_finding("exchange", &exchange.name, exchange.external, compared),
            });
        }

        for queue in &self.queues {
            let compared = broker.compare_queue(queue, server).await?;
            let version_mismatch = match &compared {
                DeclarationMatch::Differs(ArgumentDifference { argument, found, .. }) => {
                    delivery_limit::version_mismatch(queue, server, argument, found)
                }
                DeclarationMatch::Same | DeclarationMatch::Missing | DeclarationMatch::Refused { .. } => None,
            };
            findings.push(
                version_mismatch
                    .unwrap_or_else(|| compared_finding("queue", &queue.name, queue.external, compared)),
            );
        }

        findings.extend(self.check_unlisted_exchanges(broker, &[]).await?);
        if self.queues.iter().any(|queue| queue.bound_exchanges().next().is_some()) {
            findings.push(Finding::fine(
                "bindings-not-visible",
                "bindings",
                "bindings cannot be checked over AMQP, and an event is unroutable only if it reaches no queue at all: \
                 a relay binds consign's own queues whenever it connects, if its account may, and consign topology \
                 apply does so at any time",
            ));
        }
        Ok(())
    }

    /// Reports exchanges that queues refer to but that are not in the topology, `planned` or the broker.
    async fn check_unlisted_exchanges(
        &self,
        broker: &mut TopologyClient,
        planned: &[&str],
    ) -> Result<Vec<Finding>, TopologyError> {
        let mut findings = Vec::new();
        for name in self.unlisted_exchanges().into_iter().filter(|name| !planned.contains(name)) {
            if broker.compare_exchange(&external_exchange(name)).await? == DeclarationMatch::Missing {
                findings.push(Finding::error(
                    "exchange-missing",
                    format!("exchange {name:?}"),
                    "a queue in the topology refers to it, but it does not exist on the broker",
                    "add it to the destination's other_exchange, with a durable queue that is bound to it, and run `consign topology \
                     apply`; or let its owner create it",
                ));
            }
        }
        Ok(findings)
    }

    fn queues_bound_to<'a>(&'a self, exchange: &'a str) -> impl Iterator<Item = &'a Queue> {
        self.queues.iter().filter(move |queue| queue.bound_exchanges().any(|bound| bound == exchange))
    }

    /// Returns the binding and dead-letter exchanges that queues refer to but the topology does not list.
    fn unlisted_exchanges(&self) -> Vec<&str> {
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

async fn open(connect: &ConnectOptions) -> Result<TopologyClient, TopologyError> {
    TopologyClient::open(connect).await.map_err(|error| TopologyError::Unavailable(with_advice(&error)))
}

fn with_advice(error: &ConnectError) -> String {
    format!("{}; {}", with_causes(error), connect_advice(error))
}

/// Records a failure and continues, unless the broker is unavailable.
fn collect_failure(
    failures: &mut Vec<TopologyError>,
    applied: Result<(), TopologyError>,
) -> Result<(), TopologyError> {
    match applied {
        Err(error @ TopologyError::Unavailable(_)) => return Err(error),
        Err(error) => failures.push(error),
        Ok(()) => {}
    }
    Ok(())
}

async fn apply_exchange(broker: &mut TopologyClient, exchange: &Exchange) -> Result<(), TopologyError> {
    if exchange.external {
        return broker.require_exchange(&exchange.name).await;
    }
    broker.declare_exchange(&exchange.name, &exchange.declaration()).await
}

async fn apply_queue(
    broker: &mut TopologyClient,
    queue: &Queue,
    server: &ServerRelease,
) -> Result<(), TopologyError> {
    if queue.external {
        broker.require_queue(&queue.name).await?;
    } else {
        let declared = broker.declare_queue(&queue.name, &queue.declaration(server)).await;
        declared.or_else(|error| tolerate_limit_mismatch(queue, server, error))?;
    }
    for Binding { exchange, key } in &queue.bindings {
        broker.bind(&queue.name, exchange, key, &FieldTable::new()).await?;
    }
    for HeadersBinding { exchange, arguments } in &queue.headers_bindings {
        broker.bind(&queue.name, exchange, "", arguments).await?;
    }
    Ok(())
}

/// Describes an exchange of which only the existence is checked, so its type does not matter.
fn external_exchange(name: &str) -> Exchange {
    Exchange { external: true, ..Exchange::durable(name, ExchangeKind::Topic) }
}

/// Logs and tolerates an existing queue that expresses "no delivery limit" for another RabbitMQ version.
fn tolerate_limit_mismatch(
    queue: &Queue,
    server: &ServerRelease,
    error: TopologyError,
) -> Result<(), TopologyError> {
    let unlimited = queue.delivery_limit.is_some_and(|limit| limit < 0);
    if let TopologyError::Differs { argument, found, .. } = &error
        && unlimited
        && let Some(finding) = delivery_limit::version_mismatch(queue, server, argument, found)
    {
        let Finding { text, fix, .. } = finding;
        tracing::error!(
            queue = %queue.name, text, fix,
            "the queue's delivery limit on the broker differs from the topology"
        );
        return Ok(());
    }
    Err(error)
}

fn unreachable_broker(connect: &ConnectOptions, error: &TopologyError, fix: &str) -> Finding {
    Finding::error("broker-unreachable", connect.to_string(), error.to_string(), fix)
}

/// The fix for a missing external queue or exchange.
const MISSING_EXTERNAL_FIX: &str =
    "ask its owner to create it, or remove declared_elsewhere = true and run `consign topology apply`";
/// The fix for a queue that is exclusive to another connection.
const EXCLUSIVE_QUEUE_FIX: &str = "ask its owner to declare it without exclusive, or use a queue of your own";

/// Turns the comparison of a queue or exchange into a finding. `external` means that it is declared
/// elsewhere.
fn compared_finding(object_type: &str, name: &str, external: bool, compared: DeclarationMatch) -> Finding {
    let subject = format!("{object_type} {name:?}");
    let (missing, differs, same) = match object_type {
        "queue" => ("queue-missing", "queue-differs", "queue-as-configured"),
        _ => ("exchange-missing", "exchange-differs", "exchange-as-configured"),
    };

    match compared {
        DeclarationMatch::Same if external => {
            Finding::fine(same, subject, "exists; it is declared elsewhere, so its settings are not checked")
        }
        DeclarationMatch::Same => {
            Finding::fine(same, subject, "exists as configured; policies are not visible over AMQP")
        }
        DeclarationMatch::Missing if external => Finding::error(
            missing,
            subject,
            "does not exist on the broker, and consign does not create it (declared_elsewhere = true)",
            MISSING_EXTERNAL_FIX,
        ),
        DeclarationMatch::Missing if name.starts_with("amq.") => Finding::error(
            missing,
            subject,
            "does not exist on the broker, and names that begin with \"amq.\" are reserved",
            "give it another name",
        ),
        DeclarationMatch::Missing => {
            Finding::error(missing, subject, "does not exist on the broker", "run `consign topology apply`")
        }
        DeclarationMatch::Differs(difference) => difference.finding(differs, subject),
        DeclarationMatch::Refused { code: NOT_FOUND, text } => Finding::error(
            "queue-unavailable",
            subject,
            format!("exists on the broker but is unavailable: {text}"),
            "start the node that hosts it, or check the broker's log; do not declare it again",
        ),
        DeclarationMatch::Refused { code: RESOURCE_LOCKED, text } => Finding::error(
            "queue-exclusive",
            subject,
            format!("only the connection that declared it may use it: {text}"),
            EXCLUSIVE_QUEUE_FIX,
        ),
        DeclarationMatch::Refused { code, text } => Finding::warning(
            "not-comparable",
            subject,
            format!("the broker rejected the comparison: {code} {text}"),
            "set declared_elsewhere = true if another application creates it, or run the check as a user with the \
             configure permission",
        ),
    }
}

/// Returns advice to append to a broker error that does not explain the fix.
fn hint(subject: &str, code: u16, text: &str) -> String {
    if let Some((kind, _)) = text.split_once("exchange type '").and_then(|(_, rest)| rest.split_once('\'')) {
        return format!("; {}", plugin_fix(kind));
    }
    let fix = match code {
        ACCESS_REFUSED if text.contains("reserved prefix") => {
            "set declared_elsewhere = true if another application creates it, or give it another name"
        }
        ACCESS_REFUSED => {
            "set declared_elsewhere = true if another application creates it, or apply the topology as a user with \
             the configure permission"
        }
        NOT_FOUND if subject.starts_with(broker::BINDING) => {
            "add the exchange to the destination's other_exchange, or let its owner create it"
        }
        NOT_FOUND if text.contains("no queue '") || text.contains("no exchange '") => MISSING_EXTERNAL_FIX,
        RESOURCE_LOCKED => EXCLUSIVE_QUEUE_FIX,
        _ => return String::new(),
    };
    format!("; {fix}")
}

fn plugin_fix(kind: &str) -> String {
    match kind {
        "x-consistent-hash" => {
            "enable its plugin: rabbitmq-plugins enable rabbitmq_consistent_hash_exchange".to_owned()
        }
        _ => format!("enable the plugin that provides the type {kind}, with rabbitmq-plugins enable"),
    }
}
