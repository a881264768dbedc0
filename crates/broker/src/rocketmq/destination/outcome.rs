//! Converts a RocketMQ proxy's response to a send into an [`Outcome`] for the relay. An unknown code proves nothing
//! about the message, so its outcome is unknown. The classic protocol shares [`SendFault`] with this file.

use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use consign_rocketmq::{CallError, Code, Receipt};

use super::accepted::StoredStatus;

/// `accepted` lists the "stored, but not yet durable" statuses that the config counts as success.
pub(super) fn outcome(result: Result<Receipt, CallError>, accepted: &[StoredStatus]) -> Outcome {
    match result {
        Ok(receipt) => Outcome::Confirmed(Proof::Stored {
            endpoint: receipt.endpoint.to_string(),
            offset: receipt.offset,
        }),
        Err(CallError::NotSent { reason }) => refused(reason),
        Err(CallError::Unknown { reason }) => Outcome::Unknown(UnknownReason::ConnectionLost(reason)),
        Err(CallError::Answered { code, message }) => outcome_of_code(code, &message, accepted),
    }
}

fn outcome_of_code(code: Code, message: &str, accepted: &[StoredStatus]) -> Outcome {
    let text = format!("{code}: {message}");
    if let Some(status) = StoredStatus::of(code) {
        return if accepted.contains(&status) {
            Outcome::Confirmed(Proof::AcceptedAs { status: status.name() })
        } else {
            Outcome::Unknown(UnknownReason::Inconclusive(text))
        };
    }

    match code {
        // A wrong topic type or an excessive delay affects every message, so it must not dead-letter the
        // backlog. Both can also be temporary: the proxy reports a wrong type while it cannot read the
        // topic's metadata (apache/rocketmq#9595), and a delivery time gets closer while the row waits.
        Code::TOPIC_NOT_FOUND
        | Code::ILLEGAL_TOPIC
        | Code::MESSAGE_PROPERTY_CONFLICT_WITH_TYPE
        | Code::ILLEGAL_DELIVERY_TIME => unroutable(code, message),
        Code::ILLEGAL_MESSAGE_TAG
        | Code::ILLEGAL_MESSAGE_KEY
        | Code::ILLEGAL_MESSAGE_GROUP
        | Code::ILLEGAL_MESSAGE_PROPERTY_KEY
        | Code::ILLEGAL_MESSAGE_ID
        | Code::MESSAGE_CORRUPTED
        | Code::PAYLOAD_TOO_LARGE
        | Code::MESSAGE_BODY_TOO_LARGE
        | Code::MESSAGE_BODY_EMPTY
        | Code::MESSAGE_PROPERTIES_TOO_LARGE => Outcome::Rejected { reason: text },
        Code::ILLEGAL_ACCESS_POINT
        | Code::UNRECOGNIZED_CLIENT_TYPE
        | Code::CLIENT_ID_REQUIRED
        | Code::INVALID_CLIENT_PROPERTIES
        | Code::UNAUTHORIZED
        | Code::PAYMENT_REQUIRED
        | Code::PRECONDITION_FAILED
        | Code::TOO_MANY_REQUESTS
        | Code::NOT_IMPLEMENTED
        | Code::UNSUPPORTED
        | Code::VERSION_UNSUPPORTED => refused(text),
        // Permissions are granted for each topic.
        Code::FORBIDDEN => Outcome::PartRefused { part: Part::Partition, cause: text },
        Code::INTERNAL_SERVER_ERROR => classify_by_text(code, message),
        _ => Outcome::Unknown(UnknownReason::Inconclusive(text)),
    }
}

/// Classifies an internal server error by its text, because the proxy uses this code for nearly every broker error.
fn classify_by_text(code: Code, message: &str) -> Outcome {
    let text = format!("{code}: {message}");
    match SendFault::of(message) {
        SendFault::Route => unroutable(code, message),
        SendFault::Message => Outcome::Rejected { reason: text },
        SendFault::Broker => refused(text),
        SendFault::Unknown => Outcome::Unknown(UnknownReason::Inconclusive(text)),
    }
}

/// Why a send has failed.
pub(super) enum SendFault {
    /// The topic is missing, or the delay is too long for now.
    Route,
    /// The broker will never accept this message.
    Message,
    /// The broker is unreachable or takes no messages now, and has not stored this one.
    Broker,
    /// The message may or may not have been stored.
    Unknown,
}

impl SendFault {
    /// Reads the text of an error. The phrases come from `SendMessageProcessor` and the remoting client in
    /// apache/rocketmq.
    pub fn of(message: &str) -> Self {
        const MESSAGE_ERRORS: [&str; 4] = [
            "message is illegal",
            "Required message key is missing",
            "message body size exceeded",
            "message size exceeded",
        ];
        const BROKER_ERRORS: [&str; 11] = [
            "service not available now",
            "flow control",
            "broker busy",
            "in-sync replicas not enough",
            "create mapped file failed",
            "is forbidden",
            "no master available",
            "broker unable to service",
            "timer message is not enabled",
            "AclException",
            "request queueId[",
        ];
        /// Exceptions which mean that the request never reached the broker.
        const NOT_REACHED: [&str; 2] = ["RemotingConnectException", "RemotingTooMuchRequestException"];

        let mentions = |words: &[&str]| words.iter().any(|words| message.contains(words));
        let no_topic = message.contains("topic[") && message.contains("not exist");
        // "timer message illegal" is the broker's own delay limit; like `ILLEGAL_DELIVERY_TIME`, it is temporary.
        if no_topic || message.contains("timer message illegal") {
            Self::Route
        } else if mentions(&MESSAGE_ERRORS) {
            Self::Message
        } else if mentions(&BROKER_ERRORS) || mentions(&NOT_REACHED) {
            Self::Broker
        } else {
            Self::Unknown
        }
    }
}

fn unroutable(code: Code, message: &str) -> Outcome {
    let number = u16::try_from(code.number()).unwrap_or(u16::MAX);
    let name = code.name().unwrap_or_default();
    Outcome::Unroutable { code: number, text: format!("{name}: {message}") }
}

pub(super) fn refused(reason: impl Into<String>) -> Outcome {
    Outcome::Refused { reason: reason.into(), retry_after: None }
}

#[cfg(test)]
mod tests;
