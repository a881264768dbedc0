//! Helpers that process deliveries on any store, as a consumer does.

use crate::operation::{NoReceipt, of_event, paid};

use consign_core::delivery::{Delivery, Message};
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{Handler, HandlerError, Inbox, ProcessError, Processed, Unit};
use consign_core::operation::Operation;
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};

struct Nothing;

impl<Tx: InboxTransaction> Handler<Tx> for Nothing {
    async fn apply(&self, _: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        Ok(())
    }
}

pub fn award(consumer: &str, key: &str, event: &str) -> Operation {
    Operation { consumer: consumer.into(), ..of_event(event, paid(key, 100)) }
}

pub fn first_step(operation: Operation, aggregate: &str) -> Operation {
    let guard = Guard { aggregate: aggregate.into(), step: Step::Sequential { version: 1, first: 1 } };
    Operation { guard: Some(guard), ..operation }
}

pub async fn process<S: InboxStore>(
    store: S,
    operations: Vec<Operation>,
) -> Vec<Result<Processed, ProcessError>> {
    let units = operations.into_iter().map(|operation| Unit {
        delivery: Delivery { message: Message::default(), receipt: NoReceipt },
        operation,
        handler: Nothing,
    });
    let concluded = Inbox::new(store).process_all(units.collect(), false).await;
    let results = concluded.into_iter().map(|concluded| match concluded.result {
        Ok(committed) => Ok(committed.processed),
        Err(failed) => Err(failed.error),
    });
    results.collect()
}

/// Returns the index and reason of each failed operation.
pub fn refused(results: &[Result<Processed, ProcessError>]) -> Vec<(usize, &str)> {
    let reasons = results.iter().enumerate().filter_map(|(place, result)| match result {
        Ok(_) => None,
        Err(ProcessError::Handler(reason)) => Some((place, reason.as_str())),
        Err(other) => panic!("unexpected error for delivery {place}: {other:?}"),
    });
    reasons.collect()
}

/// Writes the marker in a transaction of its own, and commits if the marker is new.
pub async fn mark(inbox: &impl InboxStore, operation: &Operation) -> Result<Mark, StoreError> {
    let mut tx = inbox.begin().await?;
    let marked = tx.mark(operation).await;
    match marked {
        Ok(Mark::Inserted) => tx.commit().await.expect("the commit succeeds"),
        _ => tx.rollback().await?,
    }
    marked
}
