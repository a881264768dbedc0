//! The outcome of a publish. Only [`Outcome::Confirmed`] can mark a row SENT.

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use crate::answer::Ending;
use crate::failure::FailureReason;

/// The code of an unroutable outcome if the exchange or topic exists, and no queue subscribes to the message. It is
/// AMQP's `NO_ROUTE`.
pub const NO_SUBSCRIBER: u16 = 312;

/// The code of an unroutable outcome if a policy or an encryption key denies the publish. It is AMQP's
/// `ACCESS_REFUSED`.
pub const DENIED: u16 = 403;

/// The outcome of one publish. It is not a `Result`, so that `?` cannot skip classifying a failure.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The destination confirmed the message.
    Confirmed(Proof),
    /// The broker has nowhere to put the message (basic.return, missing exchange, topic without route).
    Unroutable {
        /// The broker's reply code, for instance 312.
        code: u16,
        /// The broker's reply text.
        text: String,
    },
    /// The message is invalid, and the destination will never accept it.
    Rejected {
        /// The text for the row's `last_error`.
        reason: String,
    },
    /// The destination failed, and certainly did not accept the message.
    Refused {
        /// The text for the row's `last_error`.
        reason: String,
        /// The delay that the destination requested.
        retry_after: Option<Duration>,
    },
    /// One part of the destination failed, and certainly did not accept the message. The relay counts no attempt,
    /// and keeps publishing to the other parts.
    PartRefused {
        /// The kind of that part.
        part: Part,
        /// What is wrong with it.
        cause: String,
    },
    /// The destination may or may not have accepted the message.
    Unknown(UnknownReason),
    /// An HTTP provider rejected the request. Its answer is stored if the row is dead-lettered.
    Declined {
        /// The text for the row's `last_error`.
        reason: String,
        /// The provider's answer.
        ending: Arc<Ending>,
        /// Whether the rejection is final, regardless of how other events fare.
        for_good: bool,
    },
    /// An earlier call is in doubt, so none may be made now. This does not count as a failure.
    Doubtful {
        /// The text for the row's `last_error`.
        reason: String,
        /// When to check again; `None` if an operator must decide.
        again: Option<Duration>,
    },
    /// An HTTP receiver gave an answer that neither accepts nor rejects the event.
    Failed(FailedAnswer),
}

/// The answer of an [`Outcome::Failed`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedAnswer {
    /// The text for the row's `last_error`.
    pub reason: String,
    /// The HTTP status.
    pub status: u16,
    /// The delay that the receiver requested.
    pub retry_after: Option<Duration>,
    /// What the answer says about the call.
    pub kind: FailureKind,
    /// The event's business key, if a push handler has named it.
    pub reference: Option<String>,
}

/// What a [`FailedAnswer`] says about its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The receiver did nothing.
    Refused,
    /// The call may have had its effect.
    InDoubt,
    /// The handler has run, and asks for a later retry of this one event.
    RetryLater,
    /// The handler could not run, because another run holds the event's key.
    NotRun,
    /// The handler has failed. It limits its attempts itself, and `Retry-After` is its backoff.
    OwnBackoff,
    /// The handler has given up, and has recorded that in its database. The dead letter blocks no later event.
    GivenUp,
}

/// Who has answered, which decides the wording of a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answerer {
    /// A webhook or an API.
    Provider,
    /// The handler of a push.
    Handler,
}

impl FailedAnswer {
    /// Creates the answer. `detail` comes from [`answer_detail`].
    pub fn new(
        by: Answerer,
        kind: FailureKind,
        status: u16,
        detail: &str,
        retry_after: Option<Duration>,
    ) -> Self {
        let reason = match (by, kind) {
            (Answerer::Provider, FailureKind::InDoubt) => FailureReason::Unknown(&by.reason(detail)).into(),
            (Answerer::Provider | Answerer::Handler, _) => by.reason(detail),
        };
        Self { reason, status, retry_after, kind, reference: None }
    }
}

impl Answerer {
    /// Returns the reason for an answer with this [`answer_detail`].
    pub fn reason(self, detail: &str) -> String {
        match self {
            Self::Provider => FailureReason::Answered(detail).into(),
            Self::Handler => FailureReason::HandlerFailed(detail).into(),
        }
    }
}

/// A part of a destination that can fail alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A partition, a topic or one server of a cluster, which is unavailable or denies access.
    Partition,
    /// The queue behind a route key, which takes no events for now. The relay slows down that route.
    Route,
}

impl Part {
    /// Returns the text for the row's `last_error`.
    pub fn describe(self, cause: &str) -> String {
        match self {
            Self::Partition => FailureReason::PartitionUnavailable(cause).into(),
            Self::Route => FailureReason::RouteRefused(cause).into(),
        }
    }
}

/// Evidence that a destination accepted a message. Each variant needs data that only a confirmation carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A publisher confirm without a return for the same message.
    PublisherConfirm {
        /// The channel that received the confirm.
        channel: ChannelId,
        /// The confirmed delivery tag.
        tag: DeliveryTag,
    },
    /// The message was appended to a log or table at this offset.
    Appended {
        /// The partition or queue number.
        partition: i32,
        /// The offset or row id.
        offset: i64,
    },
    /// The broker stored the message with its configured durability.
    Stored {
        /// The endpoint that answered.
        endpoint: String,
        /// The message's offset. The response does not say in which queue.
        offset: i64,
    },
    /// The broker stored the message with reduced durability or has no subscriber for it, and the config
    /// accepts this status.
    AcceptedAs {
        /// The broker's name for the status.
        status: &'static str,
    },
    /// An HTTP provider answered, or a lookup found the effect.
    Answered(Arc<Ending>),
}

/// Forges a proof for mutation tests. Release builds do not contain this function.
#[cfg(feature = "mutants")]
pub(crate) const fn made_up_proof() -> Proof {
    Proof::Appended { partition: 0, offset: 0 }
}

/// Why an outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnknownReason {
    /// No confirm arrived before the publish deadline.
    ConfirmTimedOut,
    /// The connection ended after bytes of the message may have left.
    ConnectionLost(String),
    /// The channel was closed by the broker while other messages were in flight on it too.
    ChannelClosed(String),
    /// The broker's response proves neither that the message is stored nor that it was dropped.
    Inconclusive(String),
    /// One [partition](Part::Partition) failed after it may have received the message. The relay counts no attempt,
    /// and keeps publishing to the other partitions.
    PartitionFailed(String),
    /// The relay stopped waiting, for instance at the end of its drain.
    Abandoned,
}

impl fmt::Display for UnknownReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ConfirmTimedOut => formatter.write_str("no confirm before the publish deadline"),
            Self::ConnectionLost(reason) => write!(formatter, "connection lost: {reason}"),
            Self::ChannelClosed(reason) => write!(formatter, "channel closed: {reason}"),
            Self::Inconclusive(answer) => write!(formatter, "inconclusive response: {answer}"),
            Self::PartitionFailed(cause) => {
                write!(formatter, "inconclusive response: {}", FailureReason::PartitionUnavailable(cause))
            }
            Self::Abandoned => formatter.write_str("abandoned while waiting for the outcome"),
        }
    }
}

/// Separates a provider's status from its body.
const BEFORE_BODY: &str = ", body: ";
/// Maximum characters of a response body in a reason, and maximum bytes scanned for them.
const BODY_CHARS_MAX: usize = 120;
const PACKAGE_CHARS_MAX: usize = 400;
const BODY_BYTES_READ: usize = 1024;
/// A word of at least this length is masked if it has a digit, a slash or an at sign.
const MASKED_CHARS_MIN: usize = 8;

/// Returns the reason for a provider's answer; see [`answer_detail`].
pub fn answer_reason(status: u16, remark: &str, body: &[u8]) -> String {
    Answerer::Provider.reason(&answer_detail(status, remark, body))
}

/// Formats an answer as one line: the status, a `remark` (with its own leading punctuation), and
/// the start of the body.
///
/// Error bodies may echo a key, path or value from the request, so words that look like one are masked.
/// Masking also removes request ids, so that equal failures get equal reasons.
pub fn answer_detail(status: u16, remark: &str, body: &[u8]) -> String {
    // Authentication errors often quote the credentials.
    let body = if matches!(status, 401 | 407) { &[] } else { body };
    let text = String::from_utf8_lossy(&body[..body.len().min(BODY_BYTES_READ)]);
    let in_word = |character: char| character.is_ascii_alphanumeric() || "_-+/=@.%$!*~&?".contains(character);
    let mut masked = String::new();
    for piece in text.split_inclusive(|character| !in_word(character)) {
        let word = piece.trim_end_matches(|character| !in_word(character));
        let sensitive =
            word.contains(|character: char| character.is_ascii_digit() || "/@".contains(character));
        masked.push_str(if sensitive && word.len() >= MASKED_CHARS_MIN { "***" } else { word });
        masked.push_str(&piece[word.len()..]);
    }
    with_body(status, remark, &masked, BODY_CHARS_MAX)
}

/// Like [`answer_detail`], for the answer of a client package. Its body names an exception and a file, and echoes nothing
/// unless the application has asked for that, so no word is masked.
pub fn package_detail(status: u16, remark: &str, body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(BODY_BYTES_READ)]);
    with_body(status, remark, &text, PACKAGE_CHARS_MAX)
}

fn with_body(status: u16, remark: &str, body: &str, chars_max: usize) -> String {
    let is_printable = |character: char| character.is_ascii_graphic() || character.is_alphanumeric();
    let words = body.split(|character| !is_printable(character)).filter(|word| !word.is_empty());
    let line = words.collect::<Vec<_>>().join(" ");
    // In the attempt log, "unknown: " marks a publish that may have arrived. A provider's body must not imitate
    // that.
    let line = line.replace("unknown: ", "unknown ");
    match line.char_indices().nth(chars_max) {
        _ if line.is_empty() => format!("{status}{remark}"),
        Some((end, _)) => format!("{status}{remark}{BEFORE_BODY}{}...", &line[..end]),
        None => format!("{status}{remark}{BEFORE_BODY}{line}"),
    }
}

/// Strips the response body that [`answer_reason`] appended, because logs and `status` must not contain bodies.
pub fn without_body(reason: &str) -> &str {
    reason.split_once(BEFORE_BODY).map_or(reason, |(before, _)| before)
}

/// Identifies a broker channel. A reopened channel gets a new id, so its delivery tags stay distinct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ChannelId {
    /// The connection's sequence number within this process.
    pub incarnation: u64,
    /// The channel's number on that connection.
    pub number: u16,
}

/// A delivery tag. Zero means "all" in AMQP 0-9-1 and is not a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryTag(pub NonZeroU64);
