//! What a publish came to. Each arm holds its evidence; only [`Outcome::Confirmed`] can lead to SENT.

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use crate::effect::Ending;

// Earlier names, kept so that existing programs compile.
#[doc(hidden)]
pub use self::UnknownReason as Doubt;

/// The result of one publish. Not a `Result`: no `?` can carry a failure past its classification, and there is
/// no default and no conversion from a timeout.
#[must_use]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The broker took the message and proved it.
    Confirmed(Proof),
    /// The broker has nowhere to put the message (basic.return, missing exchange, topic without route).
    Unroutable {
        /// The broker's reply code, for instance 312.
        code: u16,
        /// The broker's reply text.
        text: String,
    },
    /// The message is at fault and will never be taken as it is.
    Rejected {
        /// Why, for the row's `last_error`.
        reason: String,
    },
    /// The destination is at fault; the message was certainly not taken or the broker said so.
    Refused {
        /// Why the message was not taken, in words.
        reason: String,
        /// How long the destination asked to be left alone.
        retry_after: Option<Duration>,
    },
    /// Nobody knows: the message may or may not have been taken.
    Unknown(UnknownReason),
    /// A provider does not take the request, and its answer is recorded when the row is given up.
    Declined {
        /// Why, for the row's `last_error`.
        reason: String,
        /// The answer.
        ending: Arc<Ending>,
        /// Asking again changes nothing, whatever becomes of other events.
        for_good: bool,
    },
    /// An earlier copy may have had its effect, so no other one can now. That speaks against neither event nor destination.
    Doubtful {
        /// What is known, in words.
        reason: String,
        /// From when on it is worth another look; `None` leaves it to people.
        again: Option<Duration>,
    },
}

/// A positive answer. Each arm needs fields that only such an answer carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// A publisher confirm without a return for the same message.
    PublisherConfirm {
        /// The channel it came on.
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
    /// The broker answered that it stored the message as safely as it is configured to.
    Stored {
        /// The endpoint that answered.
        endpoint: String,
        /// The offset in a queue that the answer does not name.
        offset: i64,
    },
    /// The broker answered that it stored the message, though less safely, and the config accepts this answer by name.
    AcceptedAs {
        /// The broker's name for it.
        status: &'static str,
    },
    /// A provider has answered, or a look-up has found the effect.
    Answered(Arc<Ending>),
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
    /// The broker answered, and its answer proves neither that the message is safe nor that it was not taken.
    Inconclusive(String),
    /// The relay stopped waiting, for instance at the end of its drain.
    Abandoned,
    /// A provider, or a gateway before it, says that it is in trouble; it may have done the effect all the same.
    Answered {
        /// The HTTP status.
        status: u16,
        /// How long it asked to be left alone.
        retry_after: Option<Duration>,
    },
}

impl fmt::Display for UnknownReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ConfirmTimedOut => formatter.write_str("no confirm before the publish deadline"),
            Self::ConnectionLost(reason) => write!(formatter, "connection lost: {reason}"),
            Self::ChannelClosed(reason) => write!(formatter, "channel closed: {reason}"),
            Self::Inconclusive(answer) => write!(formatter, "the answer proves nothing: {answer}"),
            Self::Answered { status, retry_after: None } => write!(formatter, "{ANSWERED}{status}"),
            Self::Answered { status, retry_after: Some(_) } => {
                write!(formatter, "{ANSWERED}{status} with Retry-After")
            }
            Self::Abandoned => formatter.write_str("abandoned while waiting for the outcome"),
        }
    }
}

/// How the reason for a provider's answer begins, and what separates it from the body.
const ANSWERED: &str = "the provider answered ";
const BEFORE_BODY: &str = ", body: ";
/// The most characters of a body in a reason, and the most bytes that are read for them.
const BODY_CHARS_MAX: usize = 120;
const BODY_BYTES_READ: usize = 1024;
/// A word of at least this length is masked if it has a digit, a slash or an at sign.
const MASKED_CHARS_MIN: usize = 8;

/// The reason for a provider's answer: its status, a `remark` with its own leading punctuation, and the start of the body as
/// one printable line.
///
/// Error bodies may repeat a key, a path or a value of the request, so words that look like one are masked. That also
/// keeps request ids out, and equal failures get equal reasons.
pub fn answer_reason(status: u16, remark: &str, body: &[u8]) -> String {
    // These answers are about the credentials, and often quote them.
    let body = if matches!(status, 401 | 407) { &[] } else { body };
    let text = String::from_utf8_lossy(&body[..body.len().min(BODY_BYTES_READ)]);
    let in_word = |character: char| character.is_ascii_alphanumeric() || "_-+/=@.%".contains(character);
    let mut masked = String::new();
    for piece in text.split_inclusive(|character| !in_word(character)) {
        let word = piece.trim_end_matches(|character| !in_word(character));
        let telling = word.contains(|character: char| character.is_ascii_digit() || "/@".contains(character));
        masked.push_str(if telling && word.len() >= MASKED_CHARS_MIN { "***" } else { word });
        let printable = |character: char| character.is_ascii_graphic() || character.is_alphanumeric();
        masked.extend(
            piece[word.len()..].chars().map(|character| if printable(character) { character } else { ' ' }),
        );
    }
    let line = masked.split_whitespace().collect::<Vec<_>>().join(" ");
    // The attempt log finds the copies that may have arrived by this text.
    let line = line.replace("unknown: ", "unknown ");
    match line.char_indices().nth(BODY_CHARS_MAX) {
        _ if line.is_empty() => format!("{ANSWERED}{status}{remark}"),
        Some((end, _)) => format!("{ANSWERED}{status}{remark}{BEFORE_BODY}{}...", &line[..end]),
        None => format!("{ANSWERED}{status}{remark}{BEFORE_BODY}{line}"),
    }
}

/// A reason without the body that [`answer_reason`] put at its end. Logs show no bodies.
pub fn without_body(reason: &str) -> &str {
    reason.split_once(BEFORE_BODY).map_or(reason, |(before, _)| before)
}

/// Whether the reason of an outcome comes from [`answer_reason`], so that the request has reached the provider.
pub(crate) fn is_answer(reason: &str) -> bool {
    reason.starts_with(ANSWERED)
}

/// One incarnation of a broker channel. A reopened channel has another incarnation, so a tag of the old one
/// can never be mistaken for a tag of the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ChannelId {
    /// Counts connections in this process.
    pub incarnation: u64,
    /// The channel's number on that connection.
    pub number: u16,
}

/// A delivery tag. Zero means "all" in AMQP 0-9-1 and is not a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeliveryTag(pub NonZeroU64);
