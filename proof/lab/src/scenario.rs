//! The windows: one file each, with the naive way and the way with consign.

use super::audit::{Audit, Defect};
use super::life::{Life, Side};
use super::place::{Backend, Messages};
use super::site::Bindings;

mod api;
mod backlog;
mod payment;
mod todo;

macro_rules! scenarios {
    ($($variant:ident, $module:ident, $name:literal, $audit:ident, $defect:ident;)*) => {
        $(mod $module;)*

        /// A scenario.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
        pub enum Window {
            $(
                #[doc = $name]
                $variant,
            )*
        }

        impl Window {
            /// All of them, along the way of a message.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// What its two sides are asked at the end.
            pub const fn audit(self) -> Audit {
                match self {
                    $(Self::$variant => Audit::$audit,)*
                }
            }

            /// What its naive side must show.
            pub const fn defect(self) -> Defect {
                match self {
                    $(Self::$variant => Defect::$defect,)*
                }
            }

            /// Lives one life of a side.
            pub async fn live(self, side: Side, life: &Life) -> anyhow::Result<()> {
                match (self, side) {
                    $(
                        (Self::$variant, Side::Naive) => Box::pin($module::naive(life)).await,
                        (Self::$variant, Side::Consign) => Box::pin($module::consign(life)).await,
                    )*
                }
            }
        }
    };
}

scenarios! {
    CommitThenSend, commit_then_send, "commit-then-send", Messages, Lost;
    SendThenCommit, send_then_commit, "send-then-commit", Messages, Wrong;
    ClaimWithoutLease, claim_without_lease, "claim-without-lease", Messages, Doubled;
    DurableWithoutConfirms, durable_without_confirms, "durable-without-confirms", Messages, Lost;
    SendStatusIgnored, send_status_ignored, "send-status-ignored", Messages, Lost;
    ConfirmWithoutMandatory, confirm_without_mandatory, "confirm-without-mandatory", Messages, Lost;
    MissingTopic, missing_topic, "missing-topic", Messages, Lost;
    TimeoutMarkedSent, timeout_marked_sent, "timeout-marked-sent", Messages, Lost;
    SettleWithoutToken, settle_without_token, "settle-without-token", Messages, Doubled;
    HalfThenDied, half_then_died, "half-then-died", Effects, Wrong;
    DiedBeforeFinalCommit, died_before_final_commit, "died-before-final-commit", Effects, Lost;
    CheckBackWhileOpen, check_back_while_open, "check-back-while-open", Effects, Lost;
    CheckBackGivenUp, check_back_given_up, "check-back-given-up", Effects, Lost;
    CheckBackWithoutDatabase, check_back_without_database, "check-back-without-database", Effects, Lost;
    RetryWithNewId, retry_with_new_id, "retry-with-new-id", Effects, Doubled;
    AckBeforeCommit, ack_before_commit, "ack-before-commit", Effects, Lost;
    LostAckWithoutMarker, lost_ack_without_marker, "lost-ack-without-marker", Effects, Doubled;
    MarkerOutsideTransaction, marker_outside_transaction, "marker-outside-transaction", Effects, Lost;
    RedisSetnxAlone, redis_setnx_alone, "redis-setnx-alone", Effects, Lost;
    SelectThenInsert, select_then_insert, "select-then-insert", Effects, Doubled;
    IdOnlyDedup, id_only_dedup, "id-only-dedup", Effects, Lost;
    BatchAckOverUnfinished, batch_ack_over_unfinished, "batch-ack-over-unfinished", Effects, Lost;
    RedeliveryStorm, redelivery_storm, "redelivery-storm", Effects, Doubled;
    PoisonAtTheHead, poison_at_the_head, "poison-at-the-head", Effects, Lost;
    PoisonInAMessageGroup, poison_in_a_message_group, "poison-in-a-message-group", Effects, Lost;
    HandleExpired, handle_expired, "handle-expired", Effects, Doubled;
    StaleOverwrite, stale_overwrite, "stale-overwrite", Copies, Wrong;
    PurgeBeforeHorizon, purge_before_horizon, "purge-before-horizon", Effects, Doubled;
    ChargeInsideTransaction, charge_inside_transaction, "charge-inside-transaction", Charges, Wrong;
    ChargeAfterCommit, charge_after_commit, "charge-after-commit", Charges, Lost;
    RetryWithNewKey, retry_with_new_key, "retry-with-new-key", Charges, Doubled;
    ResendOnHangUp, resend_on_hang_up, "resend-on-hang-up", Charges, Doubled;
    KeyForgotten, key_forgotten, "key-forgotten", Charges, Doubled;
    LookupTooEarly, lookup_too_early, "lookup-too-early", Charges, Doubled;
    DeclinedIsRetried, declined_is_retried, "declined-is-retried", Charges, Lost;
    AnswerBesideTransaction, answer_beside_transaction, "answer-beside-transaction", Requests, Doubled;
    LockShorterThanWork, lock_shorter_than_work, "lock-shorter-than-work", Requests, Doubled;
    TokenOnly, token_only, "token-only", Requests, Wrong;
    LateToken, late_token, "late-token", Requests, Doubled;
}

impl Window {
    /// Where its window exists.
    pub const fn backends(self) -> &'static [Backend] {
        match self {
            Self::ChargeInsideTransaction
            | Self::ChargeAfterCommit
            | Self::RetryWithNewKey
            | Self::ResendOnHangUp
            | Self::KeyForgotten
            | Self::LookupTooEarly
            | Self::DeclinedIsRetried
            | Self::AnswerBesideTransaction
            | Self::LockShorterThanWork
            | Self::TokenOnly
            | Self::LateToken => &[Backend::Effects],
            Self::RedisSetnxAlone => &[Backend::Embedded, Backend::Redis],
            // RocketMQ has send statuses and topics instead, and a message that fails holds up its message group alone.
            Self::DurableWithoutConfirms | Self::ConfirmWithoutMandatory | Self::PoisonAtTheHead => {
                &[Backend::Embedded, Backend::RabbitMq]
            }
            Self::SendStatusIgnored
            | Self::MissingTopic
            | Self::PoisonInAMessageGroup
            | Self::HalfThenDied
            | Self::DiedBeforeFinalCommit
            | Self::CheckBackWhileOpen
            | Self::CheckBackGivenUp
            | Self::CheckBackWithoutDatabase
            | Self::HandleExpired => &[Backend::RocketMq],
            Self::CommitThenSend
            | Self::SendThenCommit
            | Self::ClaimWithoutLease
            | Self::TimeoutMarkedSent
            | Self::SettleWithoutToken
            | Self::RetryWithNewId
            | Self::AckBeforeCommit
            | Self::LostAckWithoutMarker
            | Self::MarkerOutsideTransaction
            | Self::SelectThenInsert
            | Self::IdOnlyDedup
            | Self::BatchAckOverUnfinished
            | Self::RedeliveryStorm
            | Self::StaleOverwrite
            | Self::PurgeBeforeHorizon => &[Backend::Embedded, Backend::RabbitMq, Backend::RocketMq],
        }
    }

    /// How often a process of this side dies at the window. A side that does not has not been there.
    pub const fn deaths(self, side: Side) -> usize {
        match (self, side) {
            (Self::RedeliveryStorm, _) => 3,
            (
                Self::CommitThenSend
                | Self::SendThenCommit
                | Self::RetryWithNewId
                | Self::AckBeforeCommit
                | Self::LostAckWithoutMarker
                | Self::MarkerOutsideTransaction
                | Self::RedisSetnxAlone
                | Self::HalfThenDied
                | Self::DiedBeforeFinalCommit
                | Self::CheckBackGivenUp
                | Self::CheckBackWithoutDatabase
                | Self::ChargeInsideTransaction
                | Self::ChargeAfterCommit
                | Self::AnswerBesideTransaction
                | Self::BatchAckOverUnfinished,
                _,
            )
            | (
                Self::DurableWithoutConfirms | Self::SendStatusIgnored | Self::CheckBackWhileOpen,
                Side::Naive,
            ) => 1,
            (
                Self::DurableWithoutConfirms | Self::SendStatusIgnored | Self::CheckBackWhileOpen,
                Side::Consign,
            )
            | (
                Self::ClaimWithoutLease
                | Self::ConfirmWithoutMandatory
                | Self::MissingTopic
                | Self::TimeoutMarkedSent
                | Self::SettleWithoutToken
                | Self::SelectThenInsert
                | Self::IdOnlyDedup
                | Self::PoisonAtTheHead
                | Self::PoisonInAMessageGroup
                | Self::HandleExpired
                | Self::StaleOverwrite
                | Self::RetryWithNewKey
                | Self::ResendOnHangUp
                | Self::KeyForgotten
                | Self::LookupTooEarly
                | Self::DeclinedIsRetried
                | Self::LockShorterThanWork
                | Self::TokenOnly
                | Self::LateToken
                | Self::PurgeBeforeHorizon,
                _,
            ) => 0,
        }
    }

    /// Whether its queue is bound, or its topic made, from the beginning.
    pub const fn bindings(self) -> Bindings {
        match self {
            Self::ConfirmWithoutMandatory | Self::MissingTopic => Bindings::Missing,
            _ => Bindings::Present,
        }
    }

    /// What is sent to its topic, on RocketMQ.
    pub const fn messages(self) -> Messages {
        match self {
            Self::PoisonInAMessageGroup => Messages::Fifo,
            Self::HalfThenDied
            | Self::DiedBeforeFinalCommit
            | Self::CheckBackWhileOpen
            | Self::CheckBackGivenUp
            | Self::CheckBackWithoutDatabase => Messages::Transaction,
            _ => Messages::Normal,
        }
    }
}
