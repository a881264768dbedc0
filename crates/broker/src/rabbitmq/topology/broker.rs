//! Declares and compares queues and exchanges. A rejected declaration closes the channel, and sometimes the
//! connection, so both are reopened as needed.
//!
//! AMQP cannot read an object's settings. To compare them, the topology check declares an existing object again:
//! RabbitMQ accepts an equal declaration, and otherwise names an [`ArgumentDifference`] in its error. A *passive*
//! declaration only tests whether the object exists.

use consign_amqp::{
    Channel, ChannelError, CloseReason, ConnectError, ConnectOptions, Connection, ExchangeDeclaration,
    FieldTable, QueueDeclaration, QueueStatus,
};
use consign_socket::lookup;
use consign_socket::lookup::Tries;
use tokio::time::timeout;

use super::difference::ArgumentDifference;
use super::{Exchange, ExchangeKind, Queue, TopologyError};
use crate::rabbitmq::connection::with_causes;
use crate::rabbitmq::outcome::caused_by_request;
use crate::rabbitmq::server::ServerRelease;

/// An exchange that every virtual host has.
const BUILT_IN_EXCHANGE: &str = "amq.direct";

/// The prefix of a binding's description in errors.
pub(super) const BINDING: &str = "the binding";

/// How a queue or exchange on the broker compares with its declaration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DeclarationMatch {
    Same,
    Missing,
    Differs(ArgumentDifference),
    Refused { code: u16, text: String },
}

/// A connection for declarations.
pub(super) struct TopologyClient {
    options: ConnectOptions,
    connection: Connection,
    channel: Option<Channel>,
}

/// The AMQP reply code and text with which the broker rejected a call.
pub(super) type BrokerRefusal = (u16, String);
/// The result of a call. The outer error means that the broker is unavailable.
pub(super) type BrokerAnswer<T> = Result<Result<T, BrokerRefusal>, TopologyError>;

impl TopologyClient {
    pub async fn open(connect: &ConnectOptions) -> Result<Self, ConnectError> {
        let mut options = connect.clone();
        options.connection_name.get_or_insert_with(|| "consign topology".to_owned());
        let connection = open_connection(&options).await?;
        Ok(Self { options, connection, channel: None })
    }

    pub fn server(&self) -> ServerRelease {
        ServerRelease::new(self.connection.server())
    }

    pub async fn declare_exchange(
        &mut self,
        name: &str,
        declaration: &ExchangeDeclaration,
    ) -> Result<(), TopologyError> {
        let answer = self.call(async |channel| channel.exchange_declare(name, declaration).await).await?;
        answer.map_err(|refusal| refused(format!("exchange {name:?}"), refusal))
    }

    pub async fn declare_queue(
        &mut self,
        name: &str,
        declaration: &QueueDeclaration,
    ) -> Result<(), TopologyError> {
        let answer = self.declare_equivalent_queue(name, declaration).await?;
        answer.map_err(|refusal| refused(format!("queue {name:?}"), refusal))
    }

    /// Declares a queue. The broker treats an explicit default and an absent argument as different, so if
    /// that is the only mismatch, the declaration is retried without the argument.
    async fn declare_equivalent_queue(
        &mut self,
        name: &str,
        declaration: &QueueDeclaration,
    ) -> BrokerAnswer<()> {
        let mut declaration = declaration.clone();
        loop {
            let answer = self.call(async |channel| channel.queue_declare(name, &declaration).await).await?;
            let Err((code, text)) = answer else { return Ok(Ok(())) };
            match ArgumentDifference::read(&text).filter(ArgumentDifference::is_a_default) {
                Some(default) if declaration.arguments.remove(&default.argument).is_some() => {}
                _ => return Ok(Err((code, text))),
            }
        }
    }

    pub async fn bind(
        &mut self,
        queue: &str,
        exchange: &str,
        key: &str,
        arguments: &FieldTable,
    ) -> Result<(), TopologyError> {
        let answer =
            self.call(async |channel| channel.queue_bind(queue, exchange, key, arguments).await).await?;
        let subject = || format!("{BINDING} of queue {queue:?} to exchange {exchange:?} with key {key:?}");
        answer.map_err(|refusal| refused(subject(), refusal))
    }

    pub async fn queue(&mut self, name: &str) -> BrokerAnswer<QueueStatus> {
        self.call(async |channel| channel.queue_declare_passive(name).await).await
    }

    pub async fn require_exchange(&mut self, name: &str) -> Result<(), TopologyError> {
        let answer = self.call(async |channel| channel.exchange_declare_passive(name).await).await?;
        answer.map_err(|refusal| refused(format!("external exchange {name:?}"), refusal))
    }

    pub async fn require_queue(&mut self, name: &str) -> Result<(), TopologyError> {
        let answer = self.queue(name).await?;
        answer.map(drop).map_err(|refusal| refused(format!("external queue {name:?}"), refusal))
    }

    /// Checks existence passively first, so that comparing never creates the exchange.
    pub async fn compare_exchange(&mut self, exchange: &Exchange) -> Result<DeclarationMatch, TopologyError> {
        let name = &exchange.name;
        let declaration = exchange.declaration();
        let existing = self.call(async |channel| channel.exchange_declare_passive(name).await).await?;
        if existing.is_err() || exchange.external {
            return Ok(compare_refusal(existing));
        }
        Ok(compare_refusal(
            self.call(async |channel| channel.exchange_declare(name, &declaration).await).await?,
        ))
    }

    /// Checks existence passively first, so that comparing never creates the queue.
    pub async fn compare_queue(
        &mut self,
        queue: &Queue,
        server: &ServerRelease,
    ) -> Result<DeclarationMatch, TopologyError> {
        let name = &queue.name;
        let existing = self.queue(name).await?;
        if existing.is_err() || queue.external {
            return Ok(compare_refusal(existing.map(drop)));
        }
        Ok(compare_refusal(self.declare_equivalent_queue(name, &queue.declaration(server)).await?))
    }

    /// Returns the broker's error text if it does not support this exchange type. The broker validates the
    /// type first, so redeclaring a built-in exchange with that type tests it without creating anything.
    pub async fn unsupported_type(&mut self, kind: &ExchangeKind) -> Result<Option<String>, TopologyError> {
        let asked = ExchangeDeclaration::durable(kind.as_str());
        let answer =
            self.call(async |channel| channel.exchange_declare(BUILT_IN_EXCHANGE, &asked).await).await?;
        Ok(answer.err().map(|(_, text)| text).filter(|text| text.contains("exchange type '")))
    }

    /// Runs one call, and repeats it if the connection is lost. Declarations and bindings are idempotent. A slow call
    /// is not interrupted for a retry, because the broker may be creating a queue.
    async fn call<T>(
        &mut self,
        call: impl AsyncFnOnce(&Channel) -> Result<T, ChannelError> + Copy,
    ) -> BrokerAnswer<T> {
        let mut tries = Tries::start();
        loop {
            let Ok(answer) = timeout(tries.remaining(), Box::pin(self.call_once(call))).await else {
                let text = format!("no response within {:?}; {}", lookup::timeout(), lookup::ADVICE);
                return Err(TopologyError::Unavailable(text));
            };
            if answer.is_ok() || !tries.retry().await {
                return answer;
            }
        }
    }

    /// Runs one call, reopening the connection and channel if necessary.
    async fn call_once<T>(
        &mut self,
        call: impl AsyncFnOnce(&Channel) -> Result<T, ChannelError>,
    ) -> BrokerAnswer<T> {
        let unavailable = |error: ChannelError| TopologyError::Unavailable(error.to_string());
        if !self.connection.is_open() {
            self.connection = Connection::open(&self.options).await.map_err(|error| unreachable(&error))?;
            self.channel = None;
        }
        let channel = match self.channel.take().filter(|channel| channel.ended().is_none()) {
            Some(channel) => channel,
            None => self.connection.open_channel().await.map_err(unavailable)?,
        };
        let answer = call(&channel).await;
        self.channel = Some(channel);
        match answer {
            Ok(value) => Ok(Ok(value)),
            Err(ChannelError::Closed { code, text }) => Ok(Err((code, text))),
            Err(ChannelError::ConnectionLost(end)) if caused_by_request(&end) && !is_unformed_queue(&end) => {
                Ok(Err((end.code, end.text)))
            }
            // AMQP cannot encode the name or an argument. Report that like a rejection by the broker.
            Err(ChannelError::Invalid(text)) => Ok(Err((0, text))),
            Err(error) => Err(unavailable(error)),
        }
    }
}

/// Connects, and retries during an outage within the time that commands allow for a request ([`lookup`]). A
/// `connection_timeout` in the URL limits each try.
async fn open_connection(options: &ConnectOptions) -> Result<Connection, ConnectError> {
    let has_own_limit = options.connection_timeout != ConnectOptions::default().connection_timeout;
    let mut tries = Tries::start();
    loop {
        let connection_timeout = if has_own_limit { options.connection_timeout } else { tries.limit() };
        match Connection::open(&ConnectOptions { connection_timeout, ..options.clone() }).await {
            Err(error) if is_outage(&error) && tries.retry().await => {}
            Err(ConnectError::Timeout { stage, .. }) if !has_own_limit => {
                return Err(ConnectError::Timeout { after: lookup::timeout(), stage });
            }
            result => return result,
        }
    }
}

/// Returns whether a later connection may succeed with the same settings.
pub(super) const fn is_outage(error: &ConnectError) -> bool {
    use ConnectError::{Closed, Io, Refused, Resolve, Timeout};
    matches!(error, Resolve { .. } | Refused { .. } | Io { .. } | Timeout { .. } | Closed { .. })
}

/// Returns whether the members of a new quorum queue did not start in time. The broker then deletes the queue, so it
/// can be declared again (`declare_queue_error` in `rabbit_quorum_queue.erl`).
fn is_unformed_queue(end: &CloseReason) -> bool {
    end.text.contains("cluster_not_formed")
}

pub(super) fn unreachable(error: &ConnectError) -> TopologyError {
    TopologyError::Unavailable(with_causes(error))
}

/// Interprets the answer to a declaration. Code 404 does not always mean missing: the broker also returns it
/// for a crashed queue or one whose node is down (`priv_absent` in `rabbit_amqqueue.erl`).
pub(super) fn compare_refusal(answer: Result<(), BrokerRefusal>) -> DeclarationMatch {
    let Err((code, text)) = answer else { return DeclarationMatch::Same };
    match ArgumentDifference::read(&text) {
        Some(difference) => DeclarationMatch::Differs(difference),
        None if code == 404 && (text.contains("no queue '") || text.contains("no exchange '")) => {
            DeclarationMatch::Missing
        }
        None => DeclarationMatch::Refused { code, text },
    }
}

fn refused(subject: String, (code, text): BrokerRefusal) -> TopologyError {
    match ArgumentDifference::read(&text) {
        Some(ArgumentDifference { argument, wanted, found }) => {
            TopologyError::Differs { subject, argument, wanted, found }
        }
        None => TopologyError::Refused { subject, code, text },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts come from `priv_absent` in `rabbit_amqqueue.erl`, versions 3.10.8 and 4.3.5.
    #[test]
    fn an_unavailable_queue_is_not_reported_as_missing() {
        let answer = |text: &str| compare_refusal(Err((404, format!("NOT_FOUND - {text}"))));

        for existing in [
            "home node 'rabbit@b' of durable queue 'q' in vhost '/' is down or inaccessible",
            "queue 'q' in vhost '/' process is stopped by supervisor",
            "queue 'q' in vhost '/' has crashed and failed to restart",
            "failed to perform operation on queue 'q' in vhost '/' due to timeout",
        ] {
            assert!(
                matches!(answer(existing), DeclarationMatch::Refused { code: 404, text } if text.contains(existing))
            );
        }
        assert_eq!(answer("no queue 'q' in vhost '/'"), DeclarationMatch::Missing);
        assert_eq!(answer("no exchange 'x' in vhost '/'"), DeclarationMatch::Missing);
    }
}
