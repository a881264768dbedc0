//! Says which aggregate a delivery waits for, and which one it holds back after a failure. `turns.rs` does the waiting.
//!
//! A failed delivery holds back its aggregate until it is applied, or an operator discards or skips it. The exceptions
//! are in [`ConsumerOrder::held_by`] and [`ConsumerOrder::held_by_dead_letter`].

use std::time::Duration;

use sha2::{Digest, Sha256};

use crate::delivery::{Message, Receipt};
use crate::guard::Step;
use crate::inbox::{Failed, FailureOrigin, Unit};
use crate::operation::Operation;

/// The header with the id of a message's aggregate.
pub const AGGREGATE_ID: &str = "consign-aggregate-id";
const AGGREGATE_TYPE: &str = "consign-aggregate-type";

/// The length of the column that stores the aggregate of a parked delivery.
const NAME_BYTES_MAX: usize = 255;

/// How long a failed delivery holds back a bare record key. A producer may give all records one key. No other message
/// could then succeed, so the failure would never become a dead letter.
const BARE_KEY_WAIT_MAX: Duration = Duration::from_mins(15);

/// The messages whose order a consumer keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OrderScope {
    /// Those with an aggregate, and for a limited time those with a bare record key.
    #[default]
    Aggregates,
    /// A record's key counts as an aggregate too.
    Keys,
    /// None: the user has given up the order.
    Nothing,
}

/// The order that one consumer keeps.
#[derive(Clone, Debug, Default)]
pub struct ConsumerOrder {
    /// Which messages are ordered.
    pub scope: OrderScope,
    /// Whether a guard skips each message that comes after a newer one, so that a late requeue does no harm.
    pub skips_late_messages: bool,
}

/// Returns the name of a message's aggregate: that of its event, of its guard, or else its record's key.
///
/// The name is stored, so it must not change between releases. It is a hash unless every database can store it.
pub fn aggregate_of(operation: Option<&Operation>, message: &Message) -> Option<String> {
    let key = || message.key().filter(|key| !key.is_empty()).map(storable);
    event_aggregate(message).or_else(|| guard_aggregate(operation)).or_else(key)
}

fn event_aggregate(message: &Message) -> Option<String> {
    let header = |name| message.header(name).filter(|value| !value.is_empty());
    let id = header(AGGREGATE_ID)?;
    Some(header(AGGREGATE_TYPE).map_or_else(|| storable(id), |kind| storable(&format!("{kind}:{id}"))))
}

fn guard_aggregate(operation: Option<&Operation>) -> Option<String> {
    Some(storable(&operation?.guard.as_ref()?.aggregate))
}

fn storable(name: &str) -> String {
    let is_storable = name.len() <= NAME_BYTES_MAX && name.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if is_storable { name.to_owned() } else { format!("sha256:{}", hex::encode(Sha256::digest(name))) }
}

fn step_of(operation: Option<&Operation>) -> Option<&Step> {
    Some(&operation?.guard.as_ref()?.step)
}

/// Returns whether the operation's guard keeps the order by its own rule.
pub(super) fn is_sequential(operation: Option<&Operation>) -> bool {
    matches!(step_of(operation), Some(Step::Sequential { .. }))
}

impl ConsumerOrder {
    /// Returns the aggregate in which a message takes its turn. An invalid message has no operation.
    pub fn aggregate(&self, operation: Option<&Operation>, message: &Message) -> Option<String> {
        let is_ordered =
            self.scope != OrderScope::Nothing && !is_sequential(operation) && message.undecodable.is_none();
        is_ordered.then(|| aggregate_of(operation, message))?
    }

    /// Returns the aggregate whose earlier deliveries this one must wait for.
    pub(super) fn awaited_by<R, H>(&self, unit: &Unit<R, H>) -> Option<String> {
        self.aggregate(Some(&unit.operation), &unit.delivery.message)
    }

    /// Returns the names under which those deliveries can be parked. Data format 10 prefers the guard's aggregate.
    pub(super) fn awaited_names<R, H>(&self, unit: &Unit<R, H>) -> Vec<String> {
        let Some(name) = self.awaited_by(unit) else { return Vec::new() };
        let of_guard = guard_aggregate(Some(&unit.operation)).filter(|other| *other != name);
        [name].into_iter().chain(of_guard).collect()
    }

    /// Returns the aggregate that a failed delivery holds back. A delivery that a guard has refused holds back none.
    pub(super) fn held_by<R: Receipt>(
        &self,
        failed: &Failed<R>,
        operation: Option<&Operation>,
    ) -> Option<String> {
        let has_expired =
            failed.parked_for() >= BARE_KEY_WAIT_MAX && self.has_bare_key(operation, &failed.message);
        self.aggregate(operation, &failed.message)
            .filter(|_| failed.cause != FailureOrigin::Guard && !has_expired)
    }

    /// Returns the aggregate that a failed delivery holds back as a dead letter.
    pub(super) fn held_by_dead_letter<R: Receipt>(
        &self,
        failed: &Failed<R>,
        operation: Option<&Operation>,
    ) -> Option<String> {
        let is_skipped_later =
            self.skips_late_messages || matches!(step_of(operation), Some(Step::ApplyIfNewer { .. }));
        self.held_by(failed, operation)
            .filter(|_| !is_skipped_later && !self.has_bare_key(operation, &failed.message))
    }

    fn has_bare_key(&self, operation: Option<&Operation>, message: &Message) -> bool {
        self.scope == OrderScope::Aggregates
            && step_of(operation).is_none()
            && event_aggregate(message).is_none()
    }
}
