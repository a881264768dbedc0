//! The failure scenarios. Each has a file with a `naive` and a `consign` function.

use super::audit::{Audit, Defect};
use super::process::{Process, Side};
use super::provisioner::Bindings;
use super::sandbox::{Backend, Messages};

mod api;
mod backlog;
mod consumer;
mod naive_outbox;
mod payment;

macro_rules! scenarios {
    ($($variant:ident, $module:ident, $name:literal, $audit:ident, $defect:ident, $backends:ident, $crashes:expr;)*) => {
        $(mod $module;)*

        #[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
        pub enum Scenario {
            $(
                #[doc = $name]
                $variant,
            )*
        }

        impl Scenario {
            /// All scenarios, in the order of a message's path from producer to consumer.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the audit that checks both sides.
            pub const fn audit(self) -> Audit {
                match self {
                    $(Self::$variant => Audit::$audit,)*
                }
            }

            /// Returns the defect that the naive side must show.
            pub const fn defect(self) -> Defect {
                match self {
                    $(Self::$variant => Defect::$defect,)*
                }
            }

            /// Returns the backends on which this scenario can happen.
            pub const fn backends(self) -> &'static [Backend] {
                match self {
                    $(Self::$variant => $backends,)*
                }
            }

            /// Returns how often a side must crash. Any other count means that it missed the failure point.
            pub const fn crashes(self, side: Side) -> usize {
                match (self, side) {
                    $(
                        (Self::$variant, Side::Naive) => $crashes[0],
                        (Self::$variant, Side::Consign) => $crashes[1],
                    )*
                }
            }

            /// Executes one process run of a side.
            pub async fn run(self, side: Side, process: &Process) -> anyhow::Result<()> {
                match (self, side) {
                    $(
                        (Self::$variant, Side::Naive) => Box::pin($module::naive(process)).await,
                        (Self::$variant, Side::Consign) => Box::pin($module::consign(process)).await,
                    )*
                }
            }
        }
    };
}

const BROKERS: &[Backend] = &[Backend::Embedded, Backend::RabbitMq, Backend::RocketMq, Backend::Kafka];
/// Kafka has offsets instead of acks, gives a partition to one consumer at a time, and tells its clients
/// addresses that bypass the lab's proxy.
const NOT_KAFKA: &[Backend] = &[Backend::Embedded, Backend::RabbitMq, Backend::RocketMq];
/// RocketMQ has its own versions of these scenarios: it has send statuses and topics instead of confirms and
/// bindings, and a failing message blocks only its message group.
const QUEUES: &[Backend] = &[Backend::Embedded, Backend::RabbitMq];
const EMBEDDED: &[Backend] = &[Backend::Embedded];
const ROCKETMQ: &[Backend] = &[Backend::RocketMq];
const KAFKA: &[Backend] = &[Backend::Kafka];
const TOPICS: &[Backend] = &[Backend::RocketMq, Backend::Kafka];
const REDIS: &[Backend] = &[Backend::Embedded, Backend::Redis];
const HTTP: &[Backend] = &[Backend::Effects];

// Variant, module, id, audit, defect of the naive side, backends, crashes of [naive, consign].
scenarios! {
    CommitThenSend, commit_then_send, "commit-then-send", Messages, Lost, BROKERS, [1, 1];
    SendThenCommit, send_then_commit, "send-then-commit", Messages, Wrong, BROKERS, [1, 1];
    ClaimWithoutLease, claim_without_lease, "claim-without-lease", Messages, Doubled, BROKERS, [0, 0];
    DurableWithoutConfirms, durable_without_confirms, "durable-without-confirms", Messages, Lost, QUEUES, [1, 0];
    SendStatusIgnored, send_status_ignored, "send-status-ignored", Messages, Lost, ROCKETMQ, [1, 0];
    ConfirmWithoutMandatory, confirm_without_mandatory, "confirm-without-mandatory", Messages, Lost, QUEUES, [0, 0];
    MissingTopic, missing_topic, "missing-topic", Messages, Lost, TOPICS, [0, 0];
    TimeoutMarkedSent, timeout_marked_sent, "timeout-marked-sent", Messages, Lost, NOT_KAFKA, [0, 0];
    SettleWithoutToken, settle_without_token, "settle-without-token", Messages, Doubled, BROKERS, [0, 0];
    HalfThenDied, half_then_died, "half-then-died", Effects, Wrong, ROCKETMQ, [1, 1];
    DiedBeforeFinalCommit, died_before_final_commit, "died-before-final-commit", Effects, Lost, ROCKETMQ, [1, 1];
    CheckBackWhileOpen, check_back_while_open, "check-back-while-open", Effects, Lost, ROCKETMQ, [1, 0];
    CheckBackGivenUp, check_back_given_up, "check-back-given-up", Effects, Lost, ROCKETMQ, [1, 1];
    CheckBackWithoutDatabase, check_back_without_database, "check-back-without-database", Effects, Lost, ROCKETMQ, [1, 1];
    RetryWithNewId, retry_with_new_id, "retry-with-new-id", Effects, Doubled, BROKERS, [1, 1];
    AckBeforeCommit, ack_before_commit, "ack-before-commit", Effects, Lost, NOT_KAFKA, [1, 1];
    OffsetBeforeTransaction, offset_before_transaction, "offset-before-transaction", Effects, Lost, KAFKA, [1, 1];
    LostAckWithoutMarker, lost_ack_without_marker, "lost-ack-without-marker", Effects, Doubled, BROKERS, [1, 1];
    MarkerOutsideTransaction, marker_outside_transaction, "marker-outside-transaction", Effects, Lost, BROKERS, [1, 1];
    RedisSetnxAlone, redis_setnx_alone, "redis-setnx-alone", Effects, Lost, REDIS, [1, 1];
    SelectThenInsert, select_then_insert, "select-then-insert", Effects, Doubled, NOT_KAFKA, [0, 0];
    IdOnlyDedup, id_only_dedup, "id-only-dedup", Effects, Lost, BROKERS, [0, 0];
    BatchAckOverUnfinished, batch_ack_over_unfinished, "batch-ack-over-unfinished", Effects, Lost, BROKERS, [1, 1];
    RedeliveryStorm, redelivery_storm, "redelivery-storm", Effects, Doubled, BROKERS, [3, 3];
    PoisonAtTheHead, poison_at_the_head, "poison-at-the-head", Effects, Lost, QUEUES, [0, 0];
    PoisonInAMessageGroup, poison_in_a_message_group, "poison-in-a-message-group", Effects, Lost, ROCKETMQ, [0, 0];
    HandleExpired, handle_expired, "handle-expired", Effects, Doubled, ROCKETMQ, [0, 0];
    RebalanceInTransaction, rebalance_in_transaction, "rebalance-in-transaction", Effects, Doubled, KAFKA, [0, 0];
    StaleOverwrite, stale_overwrite, "stale-overwrite", Copies, Wrong, BROKERS, [0, 0];
    PurgeBeforeHorizon, purge_before_horizon, "purge-before-horizon", Effects, Doubled, BROKERS, [0, 0];
    StrayReader, stray_reader, "stray-reader", Effects, Lost, EMBEDDED, [0, 0];
    ChargeInsideTransaction, charge_inside_transaction, "charge-inside-transaction", Charges, Wrong, HTTP, [1, 1];
    ChargeAfterCommit, charge_after_commit, "charge-after-commit", Charges, Lost, HTTP, [1, 1];
    RetryWithNewKey, retry_with_new_key, "retry-with-new-key", Charges, Doubled, HTTP, [0, 0];
    ResendOnHangUp, resend_on_hang_up, "resend-on-hang-up", Charges, Doubled, HTTP, [0, 0];
    KeyForgotten, key_forgotten, "key-forgotten", Charges, Doubled, HTTP, [0, 0];
    LookupTooEarly, lookup_too_early, "lookup-too-early", Charges, Doubled, HTTP, [0, 0];
    DeclinedIsRetried, declined_is_retried, "declined-is-retried", Charges, Lost, HTTP, [0, 0];
    AnswerBesideTransaction, answer_beside_transaction, "answer-beside-transaction", Requests, Doubled, HTTP, [1, 1];
    LockShorterThanWork, lock_shorter_than_work, "lock-shorter-than-work", Requests, Doubled, HTTP, [0, 0];
    TokenOnly, token_only, "token-only", Requests, Wrong, HTTP, [0, 0];
    LateToken, late_token, "late-token", Requests, Doubled, HTTP, [0, 0];
}

impl Scenario {
    /// Returns whether the queue binding or topic exists from the start.
    pub const fn bindings(self) -> Bindings {
        match self {
            Self::ConfirmWithoutMandatory | Self::MissingTopic => Bindings::Missing,
            _ => Bindings::Present,
        }
    }

    /// Returns the partition count of the scenario's Kafka topic. One partition keeps all messages in order.
    pub const fn partitions(self) -> u32 {
        if matches!(self, Self::RebalanceInTransaction) { 2 } else { 1 }
    }

    /// Returns the message type of the scenario's RocketMQ topic.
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
