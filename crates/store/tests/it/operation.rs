//! Operations for the inbox tests.

use std::time::Duration;

use consign_core::delivery::{AckPermit, Receipt, ReceiptLost};
use consign_core::event::EventId;
use consign_core::guard::{Guard, Step};
use consign_core::operation::{Compared, Comparison, Operation};
use consign_core::value::Value;

/// Returns an operation of the consumer `points-award` whose duplicates are compared by `columns`.
pub fn compared_by(key: &str, columns: &[(&str, Value)]) -> Operation {
    let columns =
        columns.iter().map(|(column, value)| Compared { column: (*column).into(), value: value.clone() });
    let comparison = Comparison::Columns(columns.collect());
    Operation { consumer: "points-award".into(), key: key.into(), comparison, ..Operation::default() }
}

/// Returns an operation that is compared by `amount`.
pub fn paid(key: &str, amount: i128) -> Operation {
    compared_by(key, &[("amount", Value::Integer(amount))])
}

/// Returns an operation that awards 100 points to user 7, compared by both values.
pub fn award(key: &str) -> Operation {
    compared_by(key, &[("user_id", Value::Integer(7)), ("amount", Value::Integer(100))])
}

/// Returns an operation that must be applied as the given version of the aggregate `order:1`.
pub fn step(key: &str, version: i64) -> Operation {
    let step = Step::Sequential { version, first: 1 };
    Operation { guard: Some(Guard { aggregate: "order:1".into(), step }), ..paid(key, 1) }
}

pub fn of_event(event: &str, operation: Operation) -> Operation {
    Operation { event_id: Some(EventId::stored(event)), ..operation }
}

/// The receipt of a delivery that came from no broker.
pub struct NoReceipt;

impl Receipt for NoReceipt {
    async fn ack(self, _: AckPermit) -> Result<(), ReceiptLost> {
        Ok(())
    }

    async fn retry(self, _: Duration) -> Result<(), ReceiptLost> {
        Ok(())
    }
}
