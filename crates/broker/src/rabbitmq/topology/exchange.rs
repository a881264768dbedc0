//! Exchange definitions.

use consign_amqp::{ExchangeDeclaration, FieldTable};

#[derive(Clone, Debug, PartialEq)]
pub struct Exchange {
    /// The name. The default exchange always exists and must not be listed.
    pub name: String,
    pub kind: ExchangeKind,
    /// Whether the exchange survives a broker restart.
    pub durable: bool,
    /// Additional declaration arguments, such as `alternate-exchange`.
    pub arguments: FieldTable,
    /// Whether another application creates the exchange. If so, consign checks only that it exists.
    pub external: bool,
}

/// The type of an exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExchangeKind {
    /// Routes by exact key.
    Direct,
    /// Routes by key pattern.
    Topic,
    /// Routes every message to all bound queues.
    Fanout,
    /// Routes by headers.
    Headers,
    /// Distributes messages over the bound queues by a hash of the key. Requires a plugin.
    ConsistentHash,
    /// A type provided by another plugin.
    Other(String),
}

impl ExchangeKind {
    /// Returns the AMQP name of the type.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Direct => "direct",
            Self::Topic => "topic",
            Self::Fanout => "fanout",
            Self::Headers => "headers",
            Self::ConsistentHash => "x-consistent-hash",
            Self::Other(name) => name,
        }
    }

    pub(super) const fn is_built_in(&self) -> bool {
        match self {
            Self::Direct | Self::Topic | Self::Fanout | Self::Headers => true,
            Self::ConsistentHash | Self::Other(_) => false,
        }
    }
}

impl Exchange {
    pub fn durable(name: impl Into<String>, kind: ExchangeKind) -> Self {
        Self { name: name.into(), kind, durable: true, arguments: FieldTable::new(), external: false }
    }

    pub(super) fn declaration(&self) -> ExchangeDeclaration {
        ExchangeDeclaration {
            durable: self.durable,
            arguments: self.arguments.clone(),
            ..ExchangeDeclaration::durable(self.kind.as_str())
        }
    }
}
