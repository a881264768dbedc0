//! Converts the AMQP client's verdict on a publish to an [`Outcome`].
//!
//! RabbitMQ reports many errors by closing the channel or the connection, without naming the message that caused
//! them. Such an error is attributed to a message only if no other was in flight. Otherwise the outcome is unknown.

use consign_amqp::{ChannelError, ChannelId, CloseReason, ClosedBy, NotSent, Verdict};
use consign_core::outcome::{ChannelId as CoreChannelId, DeliveryTag, Outcome, Part, Proof, UnknownReason};

/// Whether a message was the only one in flight, in which case an error can be attributed to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overlap {
    Alone,
    /// Other messages were in flight too, so any of them may have caused the error.
    WithOthers,
}

/// Returns the outcome of a publish. `ended` is the reason why `channel` closed, if it did. `other_channels`
/// says whether other publishers share the connection; the verdict counts only this channel's messages.
pub(super) fn outcome(
    verdict: Verdict,
    channel: ChannelId,
    ended: Option<ChannelError>,
    other_channels: Overlap,
) -> Outcome {
    let on_channel = |in_flight: usize| if in_flight == 1 { Overlap::Alone } else { Overlap::WithOthers };
    let on_connection = |in_flight| {
        if other_channels == Overlap::Alone { on_channel(in_flight) } else { Overlap::WithOthers }
    };

    match verdict {
        Verdict::Acked { tag } => Outcome::Confirmed(Proof::PublisherConfirm {
            channel: CoreChannelId { incarnation: channel.incarnation, number: channel.number },
            tag: DeliveryTag(tag),
        }),
        Verdict::Returned { code, text } => Outcome::Unroutable { code, text },
        Verdict::Nacked => Outcome::PartRefused {
            part: Part::Route,
            cause: "a queue is full or unavailable (basic.nack)".into(),
        },
        Verdict::NotSent { reason: NotSent::Invalid(reason) } => Outcome::Rejected { reason },
        Verdict::NotSent { reason: NotSent::Unavailable(reason) } => refused(reason),
        Verdict::TimedOut { .. } => Outcome::Unknown(UnknownReason::ConfirmTimedOut),
        Verdict::ChannelClosed { code, text, in_flight } => {
            outcome_of_close(code, text, on_channel(in_flight))
        }
        Verdict::ConnectionLost { reason, in_flight } => match ended {
            Some(ChannelError::ConnectionLost(end)) if caused_by_request(&end) => {
                outcome_of_close(end.code, end.text, on_connection(in_flight))
            }
            _ => Outcome::Unknown(UnknownReason::ConnectionLost(reason)),
        },
    }
}

/// Returns whether a frame from the client made the broker close the connection. 541 (internal error) occurs
/// with header types that the broker cannot read. 320 (closed by an operator or a shutdown) does not count.
pub(super) fn caused_by_request(end: &CloseReason) -> bool {
    // Frame error, syntax error, invalid command, unexpected frame, not implemented, and internal error.
    end.by == ClosedBy::Server && matches!(end.code, 501 | 502 | 503 | 505 | 540 | 541)
}

/// Classifies a close by its AMQP reply code: 403 is access refused, 404 not found, 406 precondition failed,
/// and 506 resource error. The message can be blamed only if it was the only one in flight.
fn outcome_of_close(code: u16, text: String, sharing: Overlap) -> Outcome {
    let reason = format!("{code} {text}");
    match (sharing, code) {
        // The message may not be the cause of an internal error, so count the attempt but allow a retry.
        (Overlap::WithOthers, _) | (Overlap::Alone, 541) => {
            Outcome::Unknown(UnknownReason::ChannelClosed(reason))
        }
        (Overlap::Alone, 404) => Outcome::Unroutable { code, text },
        // Topic permissions deny single routing keys, and the exchange still accepts the others.
        (Overlap::Alone, 403) if text.contains("access to topic") => {
            Outcome::PartRefused { part: Part::Partition, cause: reason }
        }
        (Overlap::Alone, 403 | 506) => refused(reason),
        // Some brokers report a resource alarm as 406, which is not caused by the message.
        (Overlap::Alone, 406) if mentions_resources(&text) => refused(reason),
        // The client or an operator closed the channel, or there is no reply code.
        (Overlap::Alone, 0 | 200 | 320) => Outcome::Unknown(UnknownReason::ConnectionLost(reason)),
        (Overlap::Alone, _) => Outcome::Rejected {
            reason: format!("the broker closed the channel because of this message: {reason}"),
        },
    }
}

/// Returns whether the topic permissions have denied the message's routing key. That is the only refusal which this
/// adapter reports for a partition.
pub(super) const fn is_denied_key(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::PartRefused { part: Part::Partition, .. })
}

fn mentions_resources(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["alarm", "disk", "memory"].iter().any(|word| text.contains(word))
}

fn refused(reason: String) -> Outcome {
    Outcome::Refused { reason, retry_after: None }
}

#[cfg(test)]
mod tests {
    use std::num::NonZeroU64;

    use super::*;

    const CHANNEL: ChannelId = ChannelId { incarnation: 7, number: 3 };

    fn alone(verdict: Verdict) -> Outcome {
        outcome(verdict, CHANNEL, None, Overlap::Alone)
    }

    fn channel_closed(code: u16, text: &str, in_flight: usize) -> Verdict {
        Verdict::ChannelClosed { code, text: text.into(), in_flight }
    }

    /// Acks, nacks and returns must be distinguishable (amqp-rs/lapin#169).
    #[test]
    fn each_verdict_maps_to_its_own_outcome() {
        let tag = NonZeroU64::MIN;

        assert_eq!(
            alone(Verdict::Acked { tag }),
            Outcome::Confirmed(Proof::PublisherConfirm {
                channel: CoreChannelId { incarnation: 7, number: 3 },
                tag: DeliveryTag(tag),
            })
        );
        assert_eq!(
            alone(Verdict::Returned { code: 312, text: "NO_ROUTE".into() }),
            Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() }
        );
        assert!(matches!(alone(Verdict::Nacked), Outcome::PartRefused { part: Part::Route, .. }));
        let invalid = NotSent::Invalid("routing_key is 300 bytes long, the limit is 255".into());
        assert!(
            matches!(alone(Verdict::NotSent { reason: invalid }), Outcome::Rejected { reason } if reason.contains("routing_key"))
        );
        let blocked = NotSent::Unavailable("blocked".into());
        assert!(matches!(alone(Verdict::NotSent { reason: blocked }), Outcome::Refused { .. }));
        for blocked in [true, false] {
            assert_eq!(
                alone(Verdict::TimedOut { blocked }),
                Outcome::Unknown(UnknownReason::ConfirmTimedOut)
            );
        }
    }

    #[test]
    fn a_channel_close_with_several_messages_in_flight_has_an_unknown_outcome() {
        for code in [403, 404, 406, 541] {
            let outcome = alone(channel_closed(code, "X", 2));

            assert_eq!(outcome, Outcome::Unknown(UnknownReason::ChannelClosed(format!("{code} X"))));
        }
    }

    #[test]
    fn a_channel_error_is_attributed_to_its_only_message_on_a_shared_connection() {
        let lone = outcome(channel_closed(404, "NOT_FOUND", 1), CHANNEL, None, Overlap::WithOthers);

        assert!(matches!(lone, Outcome::Unroutable { code: 404, .. }), "{lone:?}");
    }

    #[test]
    fn a_channel_close_with_one_message_in_flight_is_classified_by_its_code() {
        assert!(matches!(alone(channel_closed(404, "NOT_FOUND", 1)), Outcome::Unroutable { code: 404, .. }));
        assert!(matches!(alone(channel_closed(403, "ACCESS_REFUSED", 1)), Outcome::Refused { .. }));
        assert!(matches!(
            alone(channel_closed(406, "message size 9 is larger", 1)),
            Outcome::Rejected { .. }
        ));
        assert!(matches!(alone(channel_closed(501, "FRAME_ERROR", 1)), Outcome::Rejected { .. }));
        assert!(matches!(
            alone(channel_closed(541, "INTERNAL_ERROR", 1)),
            Outcome::Unknown(UnknownReason::ChannelClosed(_))
        ));
        assert!(matches!(
            alone(channel_closed(0, "gone", 1)),
            Outcome::Unknown(UnknownReason::ConnectionLost(_))
        ));
    }

    /// LavinMQ reports a resource alarm as 406 (cloudamqp/lavinmq#2197).
    #[test]
    fn a_406_about_resources_is_refused_not_rejected() {
        let outcome = alone(channel_closed(406, "PRECONDITION_FAILED - low disk space", 1));

        assert!(matches!(outcome, Outcome::Refused { .. }), "{outcome:?}");
    }

    fn connection_lost(code: u16, by: ClosedBy, in_flight: usize, other_channels: Overlap) -> Outcome {
        let end = CloseReason { code, text: "X".into(), by };
        let verdict = Verdict::ConnectionLost { reason: end.to_string(), in_flight };
        outcome(verdict, CHANNEL, Some(ChannelError::ConnectionLost(end)), other_channels)
    }

    #[test]
    fn only_a_protocol_error_from_the_broker_is_attributed_to_messages() {
        let suspects = connection_lost(501, ClosedBy::Server, 5, Overlap::Alone);
        let shared = connection_lost(501, ClosedBy::Server, 1, Overlap::WithOthers);
        let at_fault = connection_lost(501, ClosedBy::Server, 1, Overlap::Alone);
        let forced = connection_lost(320, ClosedBy::Server, 1, Overlap::Alone);
        let network = connection_lost(0, ClosedBy::Network, 1, Overlap::Alone);
        let own = connection_lost(501, ClosedBy::Client, 1, Overlap::Alone);

        assert!(matches!(suspects, Outcome::Unknown(UnknownReason::ChannelClosed(_))));
        assert!(matches!(shared, Outcome::Unknown(UnknownReason::ChannelClosed(_))));
        assert!(matches!(at_fault, Outcome::Rejected { .. }));
        for lost in [forced, network, own] {
            assert!(matches!(lost, Outcome::Unknown(UnknownReason::ConnectionLost(_))), "{lost:?}");
        }
    }
}
