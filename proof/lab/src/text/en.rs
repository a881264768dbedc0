//! The English texts.

use super::{Story, Words};
use crate::place::Backend;
use crate::record::{Actor, What};
use crate::scenario::Window;

pub const WORDS: Words = Words {
    code: "en",
    heading: "consign lab",
    introduction: "Each scenario reproduces a failure between a commit, a message and its effect. It runs \
                   twice: first with naive code, then with consign. The processes really crash, and both \
                   runs get the same audit.",
    passed: "passed: the naive code showed every expected defect, and consign showed none",
    failed: "failed: the naive code did not show an expected defect, or consign showed a defect",
    scenario: "scenario",
    window: "failure",
    backend: "backend",
    naive: "naive",
    consign: "with consign",
    lost: "lost",
    doubled: "doubled",
    wrong: "wrong",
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

pub const fn what(what: What) -> &'static str {
    match what {
        What::Charged => "provider charges the card",
        What::Declined => "provider declines the card",
        What::NothingFound => "lookup finds no charge",
        What::Withheld => "outcome unknown: waits instead of resending",
        What::LeftToPeople => "leaves the in-doubt call to an operator",
        What::KeyForgotten => "idempotency key expires",
        What::RequestRefused => "rejects the request",
        What::Started => "restarts",
        What::Died => "crashes",
        What::OrderCommitted => "commits the order",
        What::EventCommitted => "commits order and event together",
        What::NotYetCommitted => "has not committed yet",
        What::SentBlindly => "publishes without waiting for a reply",
        What::Confirmed => "broker confirms the message",
        What::ConfirmedUnroutable => "broker confirms a message that reached no queue",
        What::TopicMissing => "broker reports that the topic does not exist",
        What::Unroutable => "broker returns the message as unroutable",
        What::Unknown => "publish outcome is unknown",
        What::Refused => "message is rejected",
        What::TimedOut => "publish times out",
        What::Selected => "reads unsent rows without locking them",
        What::Claimed => "claims the row under a lease",
        What::MarkedSent => "marks the row SENT",
        What::MarkedNew => "marks the row NEW again",
        What::Fenced => "late update is rejected: the lease has expired",
        What::Paused => "pauses for longer than its lease",
        What::Resumed => "resumes",
        What::Delivered => "receives the message",
        What::NoMarkerSeen => "checks for a duplicate and finds none",
        What::MarkerStored => "commits the deduplication record separately",
        What::EffectCommitted => "commits the effect",
        What::EffectOpen => "writes the effect, not yet committed",
        What::TakenForRepeat => "skips it as a duplicate",
        What::ConflictRecorded => "records a conflict: same key, different content",
        What::Stale => "skips an outdated version",
        What::Acknowledged => "acknowledges",
        What::Requeued => "requeues the message",
        What::Failed => "fails with an error",
        What::PutAside => "dead-letters the message with the reason",
        What::StillBlocked => "keeps failing: later messages stay blocked",
        What::LineDead => "connection starts dropping traffic",
        What::LineRestored => "connection recovers",
        What::LineCut => "connection is reset",
        What::QueueBound => "operator binds the queue",
        What::TopicMade => "operator creates the topic",
        What::MarkersPurged => "old deduplication records are purged",
        What::PurgeRefused => "purge of recent records is rejected",
        What::Replayed => "event is replayed with the same id",
        What::MemoryLost => "Redis loses all keys",
        What::HalfSent => "sends the half message",
        What::EndSent => "sends the final commit",
        What::Asked => "broker asks for the transaction's result",
        What::AnsweredCommit => "answers: commit",
        What::AnsweredRollback => "answers: rollback",
        What::LeftOpen => "does not answer: the result is not known yet",
        What::DatabaseAway => "database becomes unreachable",
        What::DatabaseBack => "database recovers",
        What::StillAtWork => "is still working when the invisible time ends",
        What::KeyFenced => "commits a rollback marker, blocking a late commit",
        What::LocalRolledBack => "cannot insert its marker and rolls back",
        What::GivenUp => "broker discards the half message",
        What::NoQuestion => "no further check-back arrives",
        What::Found => "finds the committed messages in the topic",
    }
}

#[expect(clippy::too_many_lines, reason = "a text for each scenario")]
pub const fn story(id: Window) -> Story {
    match id {
        Window::CommitThenSend => Story {
            title: "crash after commit, before send",
            window: "The process commits an order and crashes before it sends the message. Downstream \
                     services never learn of the order.",
            naive: "Commits the order, then publishes. Crashes after committing the third order.",
            consign: "Commits the order and its event in one transaction. The next relay to run publishes \
                      the event.",
        },
        Window::SendThenCommit => Story {
            title: "crash after send, before commit",
            window: "The process sends a message and crashes before it commits the order. Consumers act on \
                     an order that does not exist.",
            naive: "Publishes inside the open transaction. Crashes before the third commit.",
            consign: "The event is a row in the same transaction, so it is rolled back with the order.",
        },
        Window::ClaimWithoutLease => Story {
            title: "two relays read the same rows",
            window: "A second relay starts, for redundancy or during a deployment. Both relays read the NEW \
                     rows and publish them.",
            naive: "Each relay selects the NEW rows, publishes them and marks them SENT.",
            consign: "A relay locks rows with SKIP LOCKED (the write lock on SQLite) and leases them, so no \
                      other relay gets them.",
        },
        Window::DurableWithoutConfirms => Story {
            title: "durable queue, no confirms",
            window: "A durable queue protects only messages that reach it. Messages in flight are lost when \
                     the connection fails.",
            naive: "Publishes persistent messages and marks the rows SENT without waiting. The connection \
                    fails after the second message.",
            consign: "Marks a row SENT only after the broker confirms that message. Otherwise it publishes \
                      the row again with the same event id.",
        },
        Window::SendStatusIgnored => Story {
            title: "the send status is ignored",
            window: "RocketMQ returns a status for every send. A one-way send, or an asynchronous send with \
                     an empty callback, can fail unnoticed.",
            naive: "Sends and marks the rows SENT without reading the status. The connection fails after the \
                    second message.",
            consign: "Marks a row SENT only after SEND_OK for that message. With any other status, or none, \
                      it sends the row again with the same message id.",
        },
        Window::ConfirmWithoutMandatory => Story {
            title: "confirm without mandatory",
            window: "A queue binding is missing. The broker confirms the message even though no queue \
                     received it.",
            naive: "Checks only the publisher confirm.",
            consign: "Publishes with the mandatory flag and never marks a returned message SENT. The rows \
                      wait until the queue is bound.",
        },
        Window::MissingTopic => Story {
            title: "the topic does not exist yet",
            window: "A service is deployed before its topic exists. A production broker does not create \
                     topics automatically, so every send fails.",
            naive: "Logs the error and marks the rows SENT anyway.",
            consign: "Treats a missing topic as unroutable. The rows wait until an operator creates the \
                      topic.",
        },
        Window::TimeoutMarkedSent => Story {
            title: "a timeout counts as sent",
            window: "A publish times out. The broker usually has the message in that case, but this time it \
                     does not.",
            naive: "Marks the row SENT after a timeout.",
            consign: "Treats a timeout as an unknown outcome and publishes again. Only the broker's \
                      confirmation can mark a row SENT.",
        },
        Window::SettleWithoutToken => Story {
            title: "a paused relay writes late",
            window: "A relay pauses for longer than its lease, as in a long garbage collection. Another \
                     relay sends its rows. The first relay then resumes and writes an outdated status.",
            naive: "Updates rows by id alone. The late NEW overwrites SENT, and the messages are sent again.",
            consign: "Every claim has a random lease token, and every update checks it. The late update \
                      changes no row and is counted as fenced.",
        },
        Window::HalfThenDied => Story {
            title: "crash after the half message",
            window: "The producer sends a half message and crashes before its local transaction commits. The \
                     broker checks back with another instance.",
            naive: "Tracks failed transactions in memory, and answers commit for all others.",
            consign: "Looks for the transaction's marker. Once the transaction's time limit has passed, it \
                      commits a rollback marker and then answers rollback.",
        },
        Window::DiedBeforeFinalCommit => Story {
            title: "crash before the final commit",
            window: "The producer commits its local transaction and crashes before it commits the half \
                     message. The broker checks back.",
            naive: "Tracks commits in memory, loses them in the crash, and answers rollback.",
            consign: "Commits a marker with the order, so any instance that can reach the database answers \
                      commit.",
        },
        Window::CheckBackWhileOpen => Story {
            title: "check-back during the transaction",
            window: "The broker checks back while the local transaction is open. The order is not visible \
                     yet, but it commits afterwards.",
            naive: "Finds no order and answers rollback. The order then commits, the producer crashes before \
                    its final commit, and the broker never checks again.",
            consign: "Does not answer while the transaction may be open. It then inserts a rollback marker, \
                      which stops the transaction from committing, and the customer orders again.",
        },
        Window::CheckBackGivenUp => Story {
            title: "the broker stops checking back",
            window: "No producer answers until the broker runs out of check-backs and discards the half \
                     message.",
            naive: "Could answer correctly from the orders table, but restarts too late.",
            consign: "Verifies that the message of every committed marker is in the topic, and resends any \
                      that is missing.",
        },
        Window::CheckBackWithoutDatabase => Story {
            title: "check-back without the database",
            window: "The local transaction has committed and its producer has crashed. The instance that \
                     gets the check-back cannot reach the database.",
            naive: "Treats the database error as a missing order and answers rollback.",
            consign: "Does not answer after an error, so the broker checks again. Once the database is back, \
                      the marker gives the answer.",
        },
        Window::RetryWithNewId => Story {
            title: "a retry with a new message id",
            window: "The relay crashes before it records the broker's confirm, so it must publish again. \
                     With a new message id, consumers cannot recognise the duplicate.",
            naive: "Generates a message id for every publish. The consumer deduplicates by message id.",
            consign: "Every duplicate carries the same event id, and the consumer deduplicates by business \
                      key.",
        },
        Window::AckBeforeCommit => Story {
            title: "acknowledge before the commit",
            window: "The consumer acknowledges a message and crashes before it commits the effect. The \
                     broker has already deleted the message.",
            naive: "Acknowledges on receipt, as auto-ack does. Crashes at the third message.",
            consign: "Acknowledges only after the commit, so the broker redelivers the message.",
        },
        Window::LostAckWithoutMarker => Story {
            title: "lost ack, no deduplication",
            window: "The consumer commits the effect and crashes before it acknowledges. The broker \
                     redelivers the message.",
            naive: "Commits the effect, then acknowledges. Keeps no deduplication record.",
            consign: "Commits a deduplication record with the effect. The redelivery is recognised as a \
                      duplicate and only acknowledged.",
        },
        Window::MarkerOutsideTransaction => Story {
            title: "deduplication outside the transaction",
            window: "The consumer commits its deduplication record and crashes before it applies the effect. \
                     The redelivery is mistaken for a duplicate.",
            naive: "Inserts the message id under a primary key, then starts a separate transaction for the \
                    effect.",
            consign: "Commits the deduplication record and the effect together, or neither.",
        },
        Window::RedisSetnxAlone => Story {
            title: "Redis SETNX alone",
            window: "Redis and the database cannot commit together. A crash after setting the key loses the \
                     effect, and a lost key lets a duplicate through.",
            naive: "Runs SET NX, then applies the effect. Crashes in between at the third message. Later \
                    Redis is flushed and the first message is sent again.",
            consign: "Uses Redis only as a hint, written after the commit. The deduplication record in the \
                      database decides.",
        },
        Window::SelectThenInsert => Story {
            title: "check first, then write",
            window: "Two consumers receive duplicates at the same time. Both check for an earlier entry, \
                     find none, and apply the effect.",
            naive: "Runs a SELECT for the order's entry, and awards the points if there is none.",
            consign: "Inserts a deduplication record under a unique key. The second consumer waits, finds \
                      the key taken, and compares the content.",
        },
        Window::IdOnlyDedup => Story {
            title: "same key, different content",
            window: "A known key arrives with a different amount, because of a correction, a bug or an id \
                     collision. Treating it as a duplicate silently drops it.",
            naive: "Stores keys in the effect's transaction, but does not compare content.",
            consign: "Also compares the content. It records a difference as a conflict before it \
                      acknowledges the message.",
        },
        Window::BatchAckOverUnfinished => Story {
            title: "one ack for an unfinished batch",
            window: "Messages are handled concurrently. The last one finishes first, and its ack covers all \
                     earlier ones. The process crashes before those are committed.",
            naive: "Sends a cumulative ack, or commits an offset, for the highest finished message.",
            consign: "Acknowledges only committed messages, individually or as a fully committed prefix.",
        },
        Window::RedeliveryStorm => Story {
            title: "repeated redelivery of a batch",
            window: "A consumer crashes repeatedly just before it acknowledges a batch. The whole batch is \
                     redelivered each time.",
            naive: "Acknowledges ten messages together and does not deduplicate. Crashes three times before \
                    the ack.",
            consign: "Crashes at the same point, but commits the batch once and skips every redelivery as a \
                      duplicate.",
        },
        Window::PoisonAtTheHead => Story {
            title: "poison message blocks the queue",
            window: "One message always fails. It is requeued at the head of the queue and blocks all other \
                     messages forever.",
            naive: "Requeues the message after every error.",
            consign: "Stores the message in the database for later retries, so the queue keeps moving. After \
                      the last retry it dead-letters the message with the reason.",
        },
        Window::PoisonInAMessageGroup => Story {
            title: "poison message blocks its group",
            window: "A FIFO topic delivers each message group in order. One message always fails, so the \
                     later messages of its group are never delivered.",
            naive: "Retries the message almost without limit, as the classic ordered listener does.",
            consign: "After the last attempt, records the message with the reason and moves it to the \
                      dead-letter topic. The group then continues.",
        },
        Window::HandleExpired => Story {
            title: "handler outlasts the invisible time",
            window: "RocketMQ hides a received message from other consumers for a limited time. The handler \
                     takes longer, so a second consumer receives the message too.",
            naive: "Both consumers award the points. The broker silently ignores the late ack.",
            consign: "Extends the invisible time while the handler runs. A second consumer would also find \
                      the deduplication record.",
        },
        Window::StaleOverwrite => Story {
            title: "an old version overwrites a new one",
            window: "Two versions of an order arrive out of order, as can happen after a retry. Neither is a \
                     duplicate, but the later message has the older state.",
            naive: "Deduplicates by message id, and overwrites its copy of the order with every message.",
            consign: "A version guard stores each aggregate's version in the same transaction, and skips \
                      older versions.",
        },
        Window::PurgeBeforeHorizon => Story {
            title: "deduplication records purged too early",
            window: "Deduplication records are deleted to keep the table small. An operator then replays \
                     last night's events, and they are applied again.",
            naive: "A nightly job empties the deduplication table.",
            consign: "Refuses to purge records that are within the retry and replay horizon.",
        },
        Window::ChargeInsideTransaction => Story {
            title: "charge inside the transaction",
            window: "The process calls the provider and crashes before COMMIT. The rollback does not undo \
                     the charge.",
            naive: "Calls the provider, then commits the order. The result is a charge without an order.",
            consign: "Stores the request in the same transaction, so nothing is sent without a commit.",
        },
        Window::ChargeAfterCommit => Story {
            title: "charge after the commit",
            window: "The process commits an order and crashes before it calls the provider.",
            naive: "Commits, then calls the provider. The order is never charged.",
            consign: "Commits the request with the order, and the next relay sends it.",
        },
        Window::RetryWithNewKey => Story {
            title: "a new key for each attempt",
            window: "The provider charges, but a gateway returns 503. The provider detects retries only by \
                     idempotency key.",
            naive: "Generates a key for each attempt, so the retry is a second charge.",
            consign: "Derives the key from the event id, so the retry gets the original response.",
        },
        Window::ResendOnHangUp => Story {
            title: "resend after a closed connection",
            window: "A provider without idempotency keys charges and closes the connection. This looks \
                     exactly like an idle connection being closed.",
            naive: "The HTTP client resends automatically when a connection closes before the response.",
            consign: "Treats the outcome as unknown once any byte was sent. It marks the event DEAD for an \
                      operator and does not resend.",
        },
        Window::KeyForgotten => Story {
            title: "the idempotency key expired",
            window: "A response is lost, and the retry arrives after the key has expired at the provider.",
            naive: "Retries with the same key, no matter how late.",
            consign: "Retries only while the provider still keeps the key. After that it leaves the in-doubt \
                      call to an operator.",
        },
        Window::LookupTooEarly => Story {
            title: "lookup too early",
            window: "The connection drops while the provider is still processing. An immediate lookup finds \
                     nothing.",
            naive: "Takes the empty lookup as proof that nothing was charged, and sends again.",
            consign: "Trusts an empty lookup only after the provider's maximum processing time. The next \
                      lookup finds the charge.",
        },
        Window::DeclinedIsRetried => Story {
            title: "a declined card is retried",
            window: "The provider declines a card with 402. That is a final decision, not an outage.",
            naive: "Retries a few times and stops. The order stays marked as paid, and the customer is not \
                    notified.",
            consign: "Records the response and emits a follow-up event, and the shop marks the order as \
                      declined.",
        },
        Window::AnswerBesideTransaction => Story {
            title: "the response is stored separately",
            window: "An API commits an order and crashes before it responds. The client retries the request.",
            naive: "Stores the key and response after the commit, so the retry finds neither and creates a \
                    second order.",
            consign: "Commits the key, order and response in one transaction. The retry gets the stored \
                      response.",
        },
        Window::LockShorterThanWork => Story {
            title: "the lock expires too early",
            window: "The lock on an idempotency key expires while the handler is running, and the client \
                     retries.",
            naive: "The retry finds the lock expired and runs concurrently with the first request.",
            consign: "The open transaction is the lock. The retry waits for it and gets the stored response.",
        },
        Window::TokenOnly => Story {
            title: "same key, different amount",
            window: "A client reuses an idempotency key for a different amount.",
            naive: "Replays the old response, so the client assumes an order that does not exist.",
            consign: "Stores a fingerprint of the request with the key, and rejects the mismatch with 422.",
        },
        Window::LateToken => Story {
            title: "a retry after the purge",
            window: "A client that was offline for a long time retries a request after its idempotency key \
                     was purged.",
            naive: "Does not recognise the key and creates the order again.",
            consign: "Keys contain a timestamp, and a key older than the retention period is rejected with \
                      410.",
        },
    }
}

pub const fn backends(id: Window) -> &'static str {
    match id {
        Window::DurableWithoutConfirms => {
            "RabbitMQ: the connection drops traffic and is then reset. Embedded: another writer \
             locks the queue file, and the process crashes with inserts pending."
        }
        Window::SendStatusIgnored => "RocketMQ: the connection to the proxy drops traffic and is then reset.",
        Window::ConfirmWithoutMandatory => {
            "RabbitMQ confirms and returns the message. Embedded: the INSERT into the bound queues \
             adds no row, and the row count is not checked."
        }
        Window::MissingTopic => "RocketMQ with autoCreateTopicEnable=false.",
        Window::TimeoutMarkedSent => {
            "RabbitMQ and RocketMQ: the connection drops the message. Embedded: another writer \
             locks the queue file."
        }
        Window::HalfThenDied | Window::DiedBeforeFinalCommit | Window::CheckBackWhileOpen => {
            "RocketMQ: a transaction topic."
        }
        Window::CheckBackGivenUp => {
            "RocketMQ: a transaction topic, and a broker that checks back five times, once per \
             second."
        }
        Window::CheckBackWithoutDatabase => {
            "RocketMQ: a transaction topic. The database address accepts connections but never \
             responds."
        }
        Window::RedisSetnxAlone => {
            "Embedded: a separate SQLite file stands in for Redis. On servers: Redis with MySQL \
             and RabbitMQ."
        }
        Window::PoisonInAMessageGroup => {
            "RocketMQ: a FIFO topic and a group with consumeMessageOrderly. Other topic types do \
             not block."
        }
        Window::HandleExpired => "RocketMQ: an invisible time of 10 s.",
        _ if matches!(id.backends(), [Backend::Effects]) => {
            "Any database. The lab uses SQLite and a local stub provider."
        }
        _ => "Any database and broker: embedded, or MySQL with RabbitMQ or RocketMQ.",
    }
}
