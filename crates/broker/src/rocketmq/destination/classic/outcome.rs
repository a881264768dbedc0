//! Converts the result of a send over RocketMQ's classic protocol to an [`Outcome`] for the relay, and to the
//! [`MasterHealth`] of the broker's master. The codes are from `ResponseCode` and `SendMessageProcessor` in
//! apache/rocketmq.
//!
//! The failure of one broker concerns a [`Part::Partition`]. The relay then counts no attempt for the event,
//! and keeps publishing, so that the other brokers still get their events.

use consign_core::outcome::{Outcome, Part, Proof, UnknownReason};
use consign_rocketmq::classic::link::LinkError;
use consign_rocketmq::classic::send::{Queue, SendResponse};

use crate::rocketmq::StoredStatus;
use crate::rocketmq::destination::outcome::SendFault;

const SEND_OK: i32 = 0;
const SYSTEM_BUSY: i32 = 2;
const FLUSH_DISK_TIMEOUT: i32 = 10;
const SLAVE_NOT_AVAILABLE: i32 = 11;
const FLUSH_SLAVE_TIMEOUT: i32 = 12;
const MESSAGE_ILLEGAL: i32 = 13;
const SERVICE_NOT_AVAILABLE: i32 = 14;
const NO_PERMISSION: i32 = 16;
const TOPIC_NOT_EXIST: i32 = 17;

enum ResponseMeaning {
    Stored,
    NotDurable(StoredStatus),
    Failed(SendFault),
}

fn meaning(response: &SendResponse) -> ResponseMeaning {
    match response.code {
        SEND_OK => ResponseMeaning::Stored,
        FLUSH_DISK_TIMEOUT => ResponseMeaning::NotDurable(StoredStatus::MasterPersistenceTimeout),
        SLAVE_NOT_AVAILABLE => ResponseMeaning::NotDurable(StoredStatus::HaNotAvailable),
        FLUSH_SLAVE_TIMEOUT => ResponseMeaning::NotDurable(StoredStatus::SlavePersistenceTimeout),
        SYSTEM_BUSY | SERVICE_NOT_AVAILABLE | NO_PERMISSION => ResponseMeaning::Failed(SendFault::Broker),
        TOPIC_NOT_EXIST => ResponseMeaning::Failed(SendFault::Route),
        code => ResponseMeaning::Failed(match SendFault::of(&response.remark) {
            SendFault::Unknown if code == MESSAGE_ILLEGAL => SendFault::Message,
            cause => cause,
        }),
    }
}

/// Returns whether a single message can have caused this response to a batch.
pub(super) fn may_concern_one_message(response: &SendResponse) -> bool {
    matches!(meaning(response), ResponseMeaning::Failed(SendFault::Message | SendFault::Unknown))
}

/// What a request shows about its master, which decides whether [`super::pauses`] stops sending to that master.
pub(super) enum MasterHealth {
    /// The master has confirmed the messages, which ends a pause.
    Confirms,
    /// The master timed out, or stored the messages without the required durability. This starts a pause.
    LeavesInDoubt(String),
    /// Any other failure, which neither starts nor ends a pause.
    Undecided,
}

pub(super) fn health(
    result: &Result<SendResponse, LinkError>,
    broker: &str,
    accepted: &[StoredStatus],
) -> MasterHealth {
    let failed = |how: &str| {
        MasterHealth::LeavesInDoubt(format!("broker {broker} {how}: check that master and its slaves"))
    };
    match result.as_ref().map(meaning) {
        Ok(ResponseMeaning::NotDurable(status)) if !accepted.contains(&status) => {
            failed(&format!("answered {}", status.name()))
        }
        Ok(ResponseMeaning::Stored | ResponseMeaning::NotDurable(_)) => MasterHealth::Confirms,
        Err(LinkError::TimedOut) => failed("did not respond in time"),
        Ok(ResponseMeaning::Failed(_)) | Err(LinkError::NotSent(_) | LinkError::Lost(_)) => {
            MasterHealth::Undecided
        }
    }
}

/// Returns whether the broker, and not the message, has caused this outcome.
pub(super) const fn is_broker_failure(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::PartRefused { .. } | Outcome::Unknown(UnknownReason::PartitionFailed(_)))
}

/// Returns the outcome of the message at `position` in the request.
pub(super) fn outcome(
    result: &Result<SendResponse, LinkError>,
    queue: &Queue,
    position: i64,
    accepted: &[StoredStatus],
) -> Outcome {
    let broker = &queue.broker;
    let response = match result {
        Ok(response) => response,
        Err(LinkError::NotSent(reason)) => return postponed(&format!("broker {broker}: {reason}")),
        Err(LinkError::Lost(reason)) => return in_doubt(&format!("broker {broker}: {reason}")),
        Err(LinkError::TimedOut) => return timed_out(),
    };

    let text = || format!("broker {broker} answered code {}: {}", response.code, response.remark);
    let inconclusive = |text| Outcome::Unknown(UnknownReason::Inconclusive(text));
    match meaning(response) {
        ResponseMeaning::Stored => match response.offset {
            Some(first) => Outcome::Confirmed(Proof::Stored {
                endpoint: broker.clone(),
                offset: first.saturating_add(position),
            }),
            None => inconclusive(format!("broker {broker} answered without an offset")),
        },
        ResponseMeaning::NotDurable(status) if accepted.contains(&status) => {
            Outcome::Confirmed(Proof::AcceptedAs { status: status.name() })
        }
        // Each retry stores a duplicate, so this is not reported as a partition's failure: it must be able to open
        // the relay's circuit. With several masters, `request.rs` does not get here, and the master is paused
        // instead.
        ResponseMeaning::NotDurable(status) => {
            inconclusive(format!("broker {broker} answered {}", status.name()))
        }
        ResponseMeaning::Failed(SendFault::Route) => unroutable(response.code, text()),
        ResponseMeaning::Failed(SendFault::Message) => Outcome::Rejected { reason: text() },
        ResponseMeaning::Failed(SendFault::Broker) => postponed(&text()),
        ResponseMeaning::Failed(SendFault::Unknown) => inconclusive(text()),
    }
}

pub(super) fn missing_topic(topic: &str) -> Outcome {
    let text = format!(
        "the name server has no route for topic {topic}: correct the name, or run `consign topology apply`"
    );
    unroutable(TOPIC_NOT_EXIST, text)
}

fn unroutable(code: i32, text: String) -> Outcome {
    Outcome::Unroutable { code: code.try_into().unwrap_or(u16::MAX), text }
}

/// The message was not stored, and its event waits without using an attempt.
pub(super) fn postponed(reason: &str) -> Outcome {
    Outcome::PartRefused { part: Part::Partition, cause: reason.into() }
}

/// The message may have been stored, and its event waits without using an attempt.
pub(super) fn in_doubt(reason: &str) -> Outcome {
    Outcome::Unknown(UnknownReason::PartitionFailed(reason.into()))
}

pub(super) fn timed_out() -> Outcome {
    in_doubt("no response before the publish deadline")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(code: i32, remark: &str, offset: Option<i64>, accepted: &[StoredStatus]) -> Outcome {
        let queue = Queue { topic: "t".into(), broker: "a".into(), id: 0 };
        outcome(&Ok(SendResponse { code, remark: remark.into(), offset }), &queue, 0, accepted)
    }

    #[test]
    fn only_send_ok_with_an_offset_and_the_accepted_statuses_confirm() {
        let confirming = |offset, accepted: &[StoredStatus]| -> Vec<i32> {
            (-1..3000)
                .filter(|code| matches!(judge(*code, "", offset, accepted), Outcome::Confirmed(_)))
                .collect()
        };

        assert_eq!(confirming(Some(7), &[]), [0]);
        assert!(confirming(None, &[]).is_empty());
        for (status, code) in StoredStatus::ALL.into_iter().zip([10, 12, 11]) {
            assert_eq!(confirming(Some(7), &[status]), [0, code]);
        }
    }

    #[test]
    fn a_failure_is_judged_by_its_code_and_then_by_its_remark() {
        for (code, remark, kind) in [
            (1, "org.apache.rocketmq.acl.common.AclException: No acl config for app", "PartRefused"),
            (1, "[PC_SYNCHRONIZED]broker busy", "PartRefused"),
            (29, "request queueId[7] is illegal", "PartRefused"),
            (1, "java.lang.RuntimeException: message body size exceeded", "Rejected"),
            (1, "UNKNOWN_ERROR", "Unknown"),
            (10, "", "Unknown"),
            (13, "", "Rejected"),
            (13, "timer message illegal", "Unroutable"),
            (14, "", "PartRefused"),
            (17, "", "Unroutable"),
        ] {
            let outcome = format!("{:?}", judge(code, remark, None, &[]));
            assert!(outcome.starts_with(kind), "{code} {remark}: {outcome}");
        }
    }
}
