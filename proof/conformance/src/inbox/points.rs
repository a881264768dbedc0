//! The example application for the inbox tests: operations, messages, handlers and a recording receipt.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::{AckPermit, Delivery, Message, Receipt, ReceiptLost};
use consign_core::event::EventId;
use consign_core::inbox::{Committed, Failed, Handler, HandlerError, Inbox, Processed};
use consign_core::operation::{Compared, Comparison, Operation};
use consign_core::ports::{InboxStore, InboxTransaction};
use consign_core::value::Value;

use super::InboxFixture;

pub(crate) const CONSUMER: &str = "points-award";
pub(crate) const USER: i64 = 7;
pub(crate) const AWARD: &str = "UPDATE points_account SET points = points + ? WHERE user_id = ?";

/// Creates a schema with one account, and a store for it.
pub(crate) async fn with_account<F: InboxFixture>(kind: F::Kind) -> (F, F::Store) {
    let fixture = F::fresh(kind).await;
    fixture.open_account(USER).await;
    let store = fixture.store();
    (fixture, store)
}

/// A call that was made on a receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReceiptCall {
    Acknowledged,
    Retried,
}

/// The calls made on all receipts of one test, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReceiptLog(Arc<Mutex<Vec<ReceiptCall>>>);

impl ReceiptLog {
    pub(crate) fn all(&self) -> Vec<ReceiptCall> {
        self.0.lock().expect("the mutex is not poisoned").clone()
    }

    fn push(&self, call: ReceiptCall) {
        self.0.lock().expect("the mutex is not poisoned").push(call);
    }

    /// Returns a delivery whose receipt records its calls in this log.
    pub(crate) fn delivery(&self, message: Message) -> Delivery<RecordingReceipt> {
        Delivery { message, receipt: RecordingReceipt(self.clone()) }
    }
}

#[derive(Debug)]
pub(crate) struct RecordingReceipt(ReceiptLog);

impl Receipt for RecordingReceipt {
    async fn ack(self, _permit: AckPermit) -> Result<(), ReceiptLost> {
        self.0.push(ReceiptCall::Acknowledged);
        Ok(())
    }

    async fn retry(self, _delay: Duration) -> Result<(), ReceiptLost> {
        self.0.push(ReceiptCall::Retried);
        Ok(())
    }
}

/// Returns the operation that awards `amount` points for `order`.
pub(crate) fn award(order: &str, amount: i64) -> Operation {
    let compared = |column: &str, value: i64| Compared {
        column: column.into(),
        value: Value::Integer(i128::from(value)),
    };
    Operation {
        consumer: CONSUMER.into(),
        key: format!("order:{order}:paid"),
        event_id: Some(EventId::stored(format!("event-of-{order}"))),
        comparison: Comparison::Columns(vec![compared("user_id", USER), compared("amount", amount)]),
        ..Operation::default()
    }
}

pub(crate) fn message(body: &str) -> Message {
    Message {
        id: Some("event-1".into()),
        message_type: Some("OrderPaid".into()),
        body: Bytes::copy_from_slice(body.as_bytes()),
        delivery_count: 1,
        source: "points".into(),
        ..Message::default()
    }
}

/// A handler that adds the given points to the account and expects to match exactly one row.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Award(pub(crate) i64);

impl<Tx: InboxTransaction> Handler<Tx> for Award {
    async fn apply(&self, tx: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        let values = [Value::Integer(self.0.into()), Value::Integer(USER.into())];
        match tx.execute(AWARD, &values).await? {
            1 => Ok(()),
            rows => Err(HandlerError::Refused(format!("expected 1 row, changed {rows}"))),
        }
    }
}

/// A handler that changes the account and then fails.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AwardThenError;

impl<Tx: InboxTransaction> Handler<Tx> for AwardThenError {
    async fn apply(&self, tx: &mut Tx, operation: &Operation, message: &Message) -> Result<(), HandlerError> {
        Award(1).apply(tx, operation, message).await?;
        Err(HandlerError::Refused("handler failed".into()))
    }
}

/// Processes one delivery of the operation without acknowledging it.
pub(crate) async fn process<S: InboxStore + Clone>(
    store: &S,
    receipts: &ReceiptLog,
    operation: &Operation,
    handler: &impl Handler<S::Transaction>,
) -> Result<Committed<RecordingReceipt>, Failed<RecordingReceipt>> {
    let delivery = receipts.delivery(message(r#"{"orderId":42}"#));
    Inbox::new(store.clone()).process(delivery, operation, handler).await
}

/// Processes and acknowledges one delivery. Panics if the delivery fails.
pub(crate) async fn processed<S: InboxStore + Clone>(
    store: &S,
    operation: &Operation,
    handler: &impl Handler<S::Transaction>,
) -> Processed {
    let receipts = ReceiptLog::default();
    let committed = match process(store, &receipts, operation, handler).await {
        Ok(committed) => committed,
        Err(failed) => panic!("the delivery failed: {}", failed.error),
    };
    assert!(receipts.all().is_empty(), "processing must not acknowledge the delivery by itself");
    let processed = committed.ack().await.expect("the receipt is valid");
    assert_eq!(receipts.all(), [ReceiptCall::Acknowledged]);
    processed
}
