//! The message types that a topic can accept.

use std::fmt;

/// A topic's `message.type`. Proxies reject messages of other types, but direct remoting sends are not
/// checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TopicKind {
    /// Messages without order, delay or transaction. Topics without the attribute are of this kind.
    Normal,
    /// Messages that are delivered in order within their message group.
    Fifo,
    /// Messages that stay hidden until their delivery time.
    Delay,
    /// Half messages that are committed or rolled back.
    Transaction,
    /// All kinds of message. Proxies send no transaction status checks for such a topic.
    Mixed,
    /// The proxy could not read the topic's configuration.
    Unspecified,
    /// A kind that this crate does not know.
    Other(String),
}

impl TopicKind {
    /// Parses a wire name such as `FIFO`. Matching is case-sensitive.
    pub fn new(name: &str) -> Self {
        match name {
            "NORMAL" => Self::Normal,
            "FIFO" => Self::Fifo,
            "DELAY" => Self::Delay,
            "TRANSACTION" => Self::Transaction,
            "MIXED" => Self::Mixed,
            "UNSPECIFIED" => Self::Unspecified,
            other => Self::Other(other.to_owned()),
        }
    }

    /// The name on the wire.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Normal => "NORMAL",
            Self::Fifo => "FIFO",
            Self::Delay => "DELAY",
            Self::Transaction => "TRANSACTION",
            Self::Mixed => "MIXED",
            Self::Unspecified => "UNSPECIFIED",
            Self::Other(name) => name,
        }
    }
}

impl fmt::Display for TopicKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}
