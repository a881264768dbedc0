//! The English texts.

use super::{Story, Words};
use crate::record::{Action, Actor};
use crate::sandbox::Backend;
use crate::scenario::Scenario;

pub const WORDS: Words = Words {
    code: "en",
    heading: "consign lab",
    introduction: "Each scenario reproduces a failure between a commit, a message and its effect. It runs \
                   twice: first with naive code, then with consign. The processes really crash, and both \
                   runs get the same audit.",
    passed: "passed: the naive code showed every expected defect, and consign showed none",
    failed: "failed: the naive code did not show an expected defect, or consign showed a defect",
    scenario: "scenario",
    failure: "failure",
    backend: "backend",
    naive: "naive",
    consign: "with consign",
    lost: "lost",
    doubled: "doubled",
    wrong: "wrong",
    no_defect: "no defect",
    order: "order",
    orders: "orders",
    left_out: "more steps",
    counted: "The counts come from queries on the business tables and the queue after each run. The \
              timelines show the steps of that run.",
};

pub const fn actor(actor: Actor) -> &'static str {
    match actor {
        Actor::Shop => "shop",
        Actor::Relay => "relay",
        Actor::OtherRelay => "relay 2",
        Actor::Consumer => "consumer",
        Actor::OtherConsumer => "consumer 2",
        Actor::CheckBack => "check-back",
        Actor::Operator => "environment",
    }
}

pub const fn action(action: Action) -> &'static str {
    match action {
        Action::Charged => "provider charges the card",
        Action::Declined => "provider declines the card",
        Action::NothingFound => "lookup finds no charge",
        Action::Withheld => "outcome unknown: waits instead of resending",
        Action::LeftToOperator => "leaves the in-doubt call to an operator",
        Action::KeyForgotten => "idempotency key expires",
        Action::RequestRefused => "rejects the request",
        Action::Started => "restarts",
        Action::Crashed => "crashes",
        Action::OrderCommitted => "commits the order",
        Action::EventCommitted => "commits order and event together",
        Action::NotYetCommitted => "has not committed yet",
        Action::SentBlindly => "publishes without waiting for a reply",
        Action::Confirmed => "broker confirms the message",
        Action::ConfirmedUnroutable => "broker confirms a message that reached no queue",
        Action::TopicMissing => "broker reports that the topic does not exist",
        Action::Unroutable => "broker returns the message as unroutable",
        Action::Unknown => "publish outcome is unknown",
        Action::Refused => "message is rejected",
        Action::TimedOut => "publish times out",
        Action::Selected => "reads unsent rows without locking them",
        Action::Claimed => "claims the row under a lease",
        Action::MarkedSent => "marks the row SENT",
        Action::MarkedNew => "marks the row NEW again",
        Action::Fenced => "late update is rejected: the lease has expired",
        Action::Paused => "pauses for longer than its lease",
        Action::Resumed => "resumes",
        Action::Delivered => "receives the message",
        Action::NoMarkerSeen => "checks for a duplicate and finds none",
        Action::MarkerStored => "commits the deduplication record separately",
        Action::EffectCommitted => "commits the effect",
        Action::EffectOpen => "writes the effect, not yet committed",
        Action::SkippedDuplicate => "skips it as a duplicate",
        Action::ConflictRecorded => "records a conflict: same key, different content",
        Action::Stale => "skips an outdated version",
        Action::Acknowledged => "acknowledges",
        Action::Requeued => "requeues the message",
        Action::Failed => "fails with an error",
        Action::DeadLettered => "dead-letters the message with the reason",
        Action::StillBlocked => "keeps failing: later messages stay blocked",
        Action::LinkDropping => "connection starts dropping traffic",
        Action::LinkRestored => "connection recovers",
        Action::LinkReset => "connection is reset",
        Action::QueueBound => "operator binds the queue",
        Action::TopicMade => "operator creates the topic",
        Action::MarkersPurged => "old deduplication records are purged",
        Action::PurgeRefused => "purge of recent records is rejected",
        Action::LossReported => "status reports the lost events",
        Action::Replayed => "event is replayed with the same id",
        Action::CacheFlushed => "Redis loses all keys",
        Action::HalfSent => "sends the half message",
        Action::EndSent => "sends the final commit",
        Action::Asked => "broker asks for the transaction's result",
        Action::AnsweredCommit => "answers: commit",
        Action::AnsweredRollback => "answers: rollback",
        Action::LeftOpen => "does not answer: the result is not known yet",
        Action::DatabaseDown => "database becomes unreachable",
        Action::DatabaseBack => "database recovers",
        Action::StillAtWork => "is still working when the invisible time ends",
        Action::JoinedGroup => "joins the group; a rebalance starts",
        Action::KeyFenced => "commits a rollback marker, blocking a late commit",
        Action::LocalRolledBack => "cannot insert its marker and rolls back",
        Action::HalfDiscarded => "broker discards the half message",
        Action::NoCheckBack => "no further check-back arrives",
        Action::Found => "finds the committed messages in the topic",
    }
}

#[expect(clippy::too_many_lines, reason = "a text for each scenario")]
pub const fn story(id: Scenario) -> Story {
    match id {
        Scenario::CommitThenSend => Story {
            title: "crash after commit, before send",
            failure: "The process commits an order and crashes before it sends the message. Downstream \
                     services never learn of the order.",
            naive: "Commits the order, then publishes. Crashes after committing the third order.",
            consign: "Commits the order and its event in one transaction. The next relay to run publishes \
                      the event.",
        },
        Scenario::SendThenCommit => Story {
            title: "crash after send, before commit",
            failure: "The process sends a message and crashes before it commits the order. Consumers act on \
                     an order that does not exist.",
            naive: "Publishes inside the open transaction. Crashes before the third commit.",
            consign: "The event is a row in the same transaction, so it is rolled back with the order.",
        },
        Scenario::ClaimWithoutLease => Story {
            title: "two relays read the same rows",
            failure: "A second relay starts, for redundancy or during a deployment. Both relays read the NEW \
                     rows and publish them.",
            naive: "Each relay selects the NEW rows, publishes them and marks them SENT.",
            consign: "A relay locks rows with SKIP LOCKED (the write lock on SQLite) and leases them, so no \
                      other relay gets them.",
        },
        Scenario::DurableWithoutConfirms => Story {
            title: "durable queue, no confirms",
            failure: "A durable queue protects only messages that reach it. Messages in flight are lost when \
                     the connection fails.",
            naive: "Publishes persistent messages and marks the rows SENT without waiting. The connection \
                    fails after the second message.",
            consign: "Marks a row SENT only after the broker confirms that message. Otherwise it publishes \
                      the row again with the same event id.",
        },
        Scenario::SendStatusIgnored => Story {
            title: "the send status is ignored",
            failure: "RocketMQ returns a status for every send. A one-way send, or an asynchronous send with \
                     an empty callback, can fail unnoticed.",
            naive: "Sends and marks the rows SENT without reading the status. The connection fails after the \
                    second message.",
            consign: "Marks a row SENT only after SEND_OK for that message. With any other status, or none, \
                      it sends the row again with the same message id.",
        },
        Scenario::ConfirmWithoutMandatory => Story {
            title: "confirm without mandatory",
            failure: "A queue binding is missing. The broker confirms the message even though no queue \
                     received it.",
            naive: "Checks only the publisher confirm.",
            consign: "Publishes with the mandatory flag and never marks a returned message SENT. The rows \
                      wait until the queue is bound.",
        },
        Scenario::MissingTopic => Story {
            title: "the topic does not exist yet",
            failure: "A service is deployed before its topic exists. A production broker does not create \
                     topics automatically, so every send fails.",
            naive: "Logs the error and marks the rows SENT anyway.",
            consign: "Treats a missing topic as unroutable. The rows wait until an operator creates the \
                      topic.",
        },
        Scenario::TimeoutMarkedSent => Story {
            title: "a timeout counts as sent",
            failure: "A publish times out. The broker usually has the message in that case, but this time it \
                     does not.",
            naive: "Marks the row SENT after a timeout.",
            consign: "Treats a timeout as an unknown outcome and publishes again. Only the broker's \
                      confirmation can mark a row SENT.",
        },
        Scenario::SettleWithoutToken => Story {
            title: "a paused relay writes late",
            failure: "A relay pauses for longer than its lease, as in a long garbage collection. Another \
                     relay sends its rows. The first relay then resumes and writes an outdated status.",
            naive: "Updates rows by id alone. The late NEW overwrites SENT, and the messages are sent again.",
            consign: "Every claim has a random lease token, and every update checks it. The late update \
                      changes no row and is counted as fenced.",
        },
        Scenario::HalfThenDied => Story {
            title: "crash after the half message",
            failure: "The producer sends a half message and crashes before its local transaction commits. The \
                     broker checks back with another instance.",
            naive: "Tracks failed transactions in memory, and answers commit for all others.",
            consign: "Looks for the transaction's marker. Once the transaction's time limit has passed, it \
                      commits a rollback marker and then answers rollback.",
        },
        Scenario::DiedBeforeFinalCommit => Story {
            title: "crash before the final commit",
            failure: "The producer commits its local transaction and crashes before it commits the half \
                     message. The broker checks back.",
            naive: "Tracks commits in memory, loses them in the crash, and answers rollback.",
            consign: "Commits a marker with the order, so any instance that can reach the database answers \
                      commit.",
        },
        Scenario::CheckBackWhileOpen => Story {
            title: "check-back during the transaction",
            failure: "The broker checks back while the local transaction is open. The order is not visible \
                     yet, but it commits afterwards.",
            naive: "Finds no order and answers rollback. The order then commits, the producer crashes before \
                    its final commit, and the broker never checks again.",
            consign: "Does not answer while the transaction may be open. It then inserts a rollback marker, \
                      which stops the transaction from committing, and the customer orders again.",
        },
        Scenario::CheckBackGivenUp => Story {
            title: "the broker stops checking back",
            failure: "No producer answers until the broker runs out of check-backs and discards the half \
                     message.",
            naive: "Could answer correctly from the orders table, but restarts too late.",
            consign: "Verifies that the message of every committed marker is in the topic, and resends any \
                      that is missing.",
        },
        Scenario::CheckBackWithoutDatabase => Story {
            title: "check-back without the database",
            failure: "The local transaction has committed and its producer has crashed. The instance that \
                     gets the check-back cannot reach the database.",
            naive: "Treats the database error as a missing order and answers rollback.",
            consign: "Does not answer after an error, so the broker checks again. Once the database is back, \
                      the marker gives the answer.",
        },
        Scenario::RetryWithNewId => Story {
            title: "a retry with a new message id",
            failure: "The relay crashes before it records the broker's confirm, so it must publish again. \
                     With a new message id, consumers cannot recognise the duplicate.",
            naive: "Generates a message id for every publish. The consumer deduplicates by message id.",
            consign: "Every duplicate carries the same event id, and the consumer deduplicates by business \
                      key.",
        },
        Scenario::AckBeforeCommit => Story {
            title: "acknowledge before the commit",
            failure: "The consumer acknowledges a message and crashes before it commits the effect. The \
                     broker has already deleted the message.",
            naive: "Acknowledges on receipt, as auto-ack does. Crashes at the third message.",
            consign: "Acknowledges only after the commit, so the broker redelivers the message.",
        },
        Scenario::OffsetBeforeTransaction => Story {
            title: "offset committed too early",
            failure: "The consumer commits a record's offset and crashes before it commits the effect. After \
                      the restart, the group continues with the next record.",
            naive: "Commits the offset on receipt, as auto-commit may do when other threads handle the records. \
                    Crashes at the third record.",
            consign: "Commits an offset only after the transactions of that record and of all earlier ones, \
                      so the group reads the record again.",
        },
        Scenario::LostAckWithoutMarker => Story {
            title: "lost ack, no deduplication",
            failure: "The consumer commits the effect and crashes before it acknowledges. The broker \
                     redelivers the message.",
            naive: "Commits the effect, then acknowledges. Keeps no deduplication record.",
            consign: "Commits a deduplication record with the effect. The redelivery is recognised as a \
                      duplicate and only acknowledged.",
        },
        Scenario::MarkerOutsideTransaction => Story {
            title: "deduplication outside the transaction",
            failure: "The consumer commits its deduplication record and crashes before it applies the effect. \
                     The redelivery is mistaken for a duplicate.",
            naive: "Inserts the message id under a primary key, then starts a separate transaction for the \
                    effect.",
            consign: "Commits the deduplication record and the effect together, or neither.",
        },
        Scenario::RedisSetnxAlone => Story {
            title: "Redis SETNX alone",
            failure: "Redis and the database cannot commit together. A crash after setting the key loses the \
                     effect, and a lost key lets a duplicate through.",
            naive: "Runs SET NX, then applies the effect. Crashes in between at the third message. Later \
                    Redis is flushed and the first message is sent again.",
            consign: "Uses Redis only as a hint, written after the commit. The deduplication record in the \
                      database decides.",
        },
        Scenario::SelectThenInsert => Story {
            title: "check first, then write",
            failure: "Two consumers receive duplicates at the same time. Both check for an earlier entry, \
                     find none, and apply the effect.",
            naive: "Runs a SELECT for the order's entry, and awards the points if there is none.",
            consign: "Inserts a deduplication record under a unique key. The second consumer waits, finds \
                      the key taken, and compares the content.",
        },
        Scenario::IdOnlyDedup => Story {
            title: "same key, different content",
            failure: "A known key arrives with a different amount, because of a correction, a bug or an id \
                     collision. Treating it as a duplicate silently drops it.",
            naive: "Stores keys in the effect's transaction, but does not compare content.",
            consign: "Also compares the content. It records a difference as a conflict before it \
                      acknowledges the message.",
        },
        Scenario::BatchAckOverUnfinished => Story {
            title: "one ack for an unfinished batch",
            failure: "Messages are handled concurrently. The last one finishes first, and its ack covers all \
                     earlier ones. The process crashes before those are committed.",
            naive: "Sends a cumulative ack, or commits an offset, for the highest finished message.",
            consign: "Acknowledges only committed messages, individually or as a fully committed prefix.",
        },
        Scenario::RedeliveryStorm => Story {
            title: "repeated redelivery of a batch",
            failure: "A consumer crashes repeatedly just before it acknowledges a batch. The whole batch is \
                     redelivered each time.",
            naive: "Acknowledges ten messages together and does not deduplicate. Crashes three times before \
                    the ack.",
            consign: "Crashes at the same point, but commits the batch once and skips every redelivery as a \
                      duplicate.",
        },
        Scenario::PoisonAtTheHead => Story {
            title: "poison message blocks the queue",
            failure: "One message always fails. It is requeued at the head of the queue and blocks all other \
                     messages forever.",
            naive: "Requeues the message after every error.",
            consign: "Stores the message in the database for later retries, so the queue keeps moving. After \
                      the last retry it dead-letters the message with the reason.",
        },
        Scenario::PoisonInAMessageGroup => Story {
            title: "poison message blocks its group",
            failure: "A FIFO topic delivers each message group in order. One message always fails, so the \
                     later messages of its group are never delivered.",
            naive: "Retries the message almost without limit, as the classic ordered listener does.",
            consign: "Keeps a copy of the message and reports the blocked group, because the cause may be an \
                      outage. An operator dead-letters it with consign skip, and the group continues.",
        },
        Scenario::HandleExpired => Story {
            title: "handler outlasts the invisible time",
            failure: "RocketMQ hides a received message from other consumers for a limited time. The handler \
                     takes longer, so a second consumer receives the message too.",
            naive: "Both consumers award the points. The broker silently ignores the late ack.",
            consign: "Extends the invisible time while the handler runs. A second consumer would also find \
                      the deduplication record.",
        },
        Scenario::RebalanceInTransaction => Story {
            title: "rebalance during a transaction",
            failure: "A second consumer joins the group while the first has an open transaction. A partition \
                      moves, and its new owner receives the unfinished record too.",
            naive: "Relies on one owner per partition and keeps no deduplication record. Both consumers award \
                    the points.",
            consign: "Both transactions insert the same marker, so only one applies the effect. The former \
                      owner commits no further offset for that partition.",
        },
        Scenario::StaleOverwrite => Story {
            title: "an old version overwrites a new one",
            failure: "Two versions of an order arrive out of order, as can happen after a retry. Neither is a \
                     duplicate, but the later message has the older state.",
            naive: "Deduplicates by message id, and overwrites its copy of the order with every message.",
            consign: "A version guard stores each aggregate's version in the same transaction, and skips \
                      older versions.",
        },
        Scenario::PurgeBeforeHorizon => Story {
            title: "deduplication records purged too early",
            failure: "Deduplication records are deleted to keep the table small. An operator then replays \
                     last night's events, and they are applied again.",
            naive: "A nightly job empties the deduplication table.",
            consign: "Refuses to purge records that are within the retry and replay horizon.",
        },
        Scenario::StrayReader => Story {
            title: "another reader on the queue",
            failure: "A forgotten program takes two messages from the consumer's queue. The broker had \
                     confirmed them, so their rows are SENT.",
            naive: "Every row is SENT and the queue is empty, so the loss goes unnoticed.",
            consign: "Compares sent events with deduplication records, and reports two. A repair sends them again.",
        },
        Scenario::ChargeInsideTransaction => Story {
            title: "charge inside the transaction",
            failure: "The process calls the provider and crashes before COMMIT. The rollback does not undo \
                     the charge.",
            naive: "Calls the provider, then commits the order. The result is a charge without an order.",
            consign: "Stores the request in the same transaction, so nothing is sent without a commit.",
        },
        Scenario::ChargeAfterCommit => Story {
            title: "charge after the commit",
            failure: "The process commits an order and crashes before it calls the provider.",
            naive: "Commits, then calls the provider. The order is never charged.",
            consign: "Commits the request with the order, and the next relay sends it.",
        },
        Scenario::RetryWithNewKey => Story {
            title: "a new key for each attempt",
            failure: "The provider charges, but a gateway returns 503. The provider detects retries only by \
                     idempotency key.",
            naive: "Generates a key for each attempt, so the retry is a second charge.",
            consign: "Derives the key from the event id, so the retry gets the original response.",
        },
        Scenario::ResendOnHangUp => Story {
            title: "resend after a closed connection",
            failure: "A provider without idempotency keys charges and closes the connection. This looks \
                     exactly like an idle connection being closed.",
            naive: "The HTTP client resends automatically when a connection closes before the response.",
            consign: "Treats the outcome as unknown once any byte was sent. It marks the event DEAD for an \
                      operator and does not resend.",
        },
        Scenario::KeyForgotten => Story {
            title: "the idempotency key expired",
            failure: "A response is lost, and the retry arrives after the key has expired at the provider.",
            naive: "Retries with the same key, no matter how late.",
            consign: "Retries only while the provider still keeps the key. After that it leaves the in-doubt \
                      call to an operator.",
        },
        Scenario::LookupTooEarly => Story {
            title: "lookup too early",
            failure: "The connection drops while the provider is still processing. An immediate lookup finds \
                     nothing.",
            naive: "Takes the empty lookup as proof that nothing was charged, and sends again.",
            consign: "Trusts an empty lookup only after the provider's maximum processing time. The next \
                      lookup finds the charge.",
        },
        Scenario::DeclinedIsRetried => Story {
            title: "a declined card is retried",
            failure: "The provider declines a card with 402. That is a final decision, not an outage.",
            naive: "Retries a few times and stops. The order stays marked as paid, and the customer is not \
                    notified.",
            consign: "Records the response and emits a follow-up event, and the shop marks the order as \
                      declined.",
        },
        Scenario::AnswerBesideTransaction => Story {
            title: "the response is stored separately",
            failure: "An API commits an order and crashes before it responds. The client retries the request.",
            naive: "Stores the key and response after the commit, so the retry finds neither and creates a \
                    second order.",
            consign: "Commits the key, order and response in one transaction. The retry gets the stored \
                      response.",
        },
        Scenario::LockShorterThanWork => Story {
            title: "the lock expires too early",
            failure: "The lock on an idempotency key expires while the handler is running, and the client \
                     retries.",
            naive: "The retry finds the lock expired and runs concurrently with the first request.",
            consign: "The open transaction is the lock. The retry waits for it and gets the stored response.",
        },
        Scenario::TokenOnly => Story {
            title: "same key, different amount",
            failure: "A client reuses an idempotency key for a different amount.",
            naive: "Replays the old response, so the client assumes an order that does not exist.",
            consign: "Stores a fingerprint of the request with the key, and rejects the mismatch with 422.",
        },
        Scenario::LateToken => Story {
            title: "a retry after the purge",
            failure: "A client that was offline for a long time retries a request after its idempotency key \
                     was purged.",
            naive: "Does not recognise the key and creates the order again.",
            consign: "Keys contain a timestamp, and a key older than the retention period is rejected with \
                      410.",
        },
    }
}

pub const fn backends(id: Scenario) -> &'static str {
    match id {
        Scenario::DurableWithoutConfirms => {
            "RabbitMQ: the connection drops traffic and is then reset. Embedded: another writer \
             locks the queue file, and the process crashes with inserts pending."
        }
        Scenario::SendStatusIgnored => {
            "RocketMQ: the connection to the proxy drops traffic and is then reset."
        }
        Scenario::ConfirmWithoutMandatory => {
            "RabbitMQ confirms and returns the message. Embedded: the INSERT into the bound queues \
             adds no row, and the row count is not checked."
        }
        Scenario::MissingTopic => "RocketMQ with autoCreateTopicEnable=false, or Kafka.",
        Scenario::TimeoutMarkedSent => {
            "RabbitMQ and RocketMQ: the connection drops the message. Embedded: another writer \
             locks the queue file."
        }
        Scenario::HalfThenDied | Scenario::DiedBeforeFinalCommit | Scenario::CheckBackWhileOpen => {
            "RocketMQ: a transaction topic."
        }
        Scenario::CheckBackGivenUp => {
            "RocketMQ: a transaction topic, and a broker that checks back five times, once per \
             second."
        }
        Scenario::CheckBackWithoutDatabase => {
            "RocketMQ: a transaction topic. The database address accepts connections but never \
             responds."
        }
        Scenario::RedisSetnxAlone => {
            "Embedded: a separate SQLite file stands in for Redis. On servers: Redis with RabbitMQ \
             and MySQL or PostgreSQL."
        }
        Scenario::PoisonInAMessageGroup => {
            "RocketMQ: a FIFO topic and a group with consumeMessageOrderly. Other topic types do \
             not block."
        }
        Scenario::HandleExpired => "RocketMQ: an invisible time of 10 s.",
        Scenario::OffsetBeforeTransaction => "Kafka: a topic with one partition.",
        Scenario::RebalanceInTransaction => "Kafka: a topic with two partitions and one record in each.",
        _ if matches!(id.backends(), [Backend::Effects]) => {
            "Any database. The lab uses SQLite and a local stub provider."
        }
        _ => "Any database and broker: embedded, or MySQL or PostgreSQL with a broker server.",
    }
}
