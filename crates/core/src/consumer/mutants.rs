//! Deliberately wrong consumer behaviour, used by mutation tests that disable a safeguard.

use std::mem::replace;

use super::AnyReceipt;
use crate::delivery::{AckPermit, Receipt, ReceiptLost};
use crate::inbox::{Failed, Unit};
use crate::outcome::made_up_proof;
use crate::ports::Parking;

/// Without `commit-before-ack`: acknowledges deliveries before they are processed.
pub(super) async fn acknowledge_early<R: Receipt, S: Parking, H>(units: &mut [Unit<AnyReceipt<R, S>, H>]) {
    for unit in units {
        let receipt = replace(&mut unit.delivery.receipt, AnyReceipt::Spent);
        let _ = receipt.ack(AckPermit(())).await;
    }
}

/// Without `ack-by-delivery` or `dead-letter-proof`: acknowledges a failed delivery without a dead letter.
pub(super) async fn acknowledge_unproven<R: Receipt>(failed: Failed<R>) -> Result<(), ReceiptLost> {
    failed.dead_lettered(&made_up_proof()).await
}
