//! Matches the broker's confirms and returns to the publishes of one channel.
//!
//! Both sides number a channel's publishes from 1, and that number is the *delivery tag*. The broker answers each
//! publish with a *confirm*: an ack or a nack of its tag. If it cannot route a message, it first sends the message
//! back as a *return*, and then still acks it. An ack therefore means success only if no return came before it.
//!
//! A return has no delivery tag, so it is matched by message id and marks *every* outstanding publish with that id.
//! Marking too many is safe, because a returned message is published again; marking too few would lose a message.
//!
//! A publish that times out stays here as a *tombstone* until its confirm arrives.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

/// The channel is closed as stuck if more publishes than this have timed out without a confirm.
pub(crate) const MAX_TOMBSTONES: usize = 8192;

/// Broker behaviour that makes the channel's confirms unreliable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Violation {
    #[error("the broker returned a message that is not outstanding on this channel")]
    UnmatchedReturn,
    #[error("the broker confirmed tag {tag}, which is not outstanding on this channel")]
    UnmatchedConfirm { tag: u64 },
    #[error("the broker has not confirmed more than {MAX_TOMBSTONES} timed-out publishes on this channel")]
    TooManyTombstones,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ConfirmResult {
    Acked { tag: NonZeroU64 },
    Returned { code: u16, text: String },
    Nacked,
}

#[derive(Debug)]
struct Outstanding<W> {
    message_id: String,
    /// `None` once the deadline has passed. The entry then remains as a tombstone, so that a late confirm is
    /// neither applied to another publish nor treated as a violation.
    waiter: Option<W>,
    /// The reply code and text of a return with this message id.
    returned: Option<(u16, String)>,
}

/// The unconfirmed publishes of one channel, by delivery tag. `W` is the waiter that is told a publish's
/// result.
#[derive(Debug)]
pub(crate) struct Confirms<W> {
    last_tag: u64,
    outstanding: BTreeMap<u64, Outstanding<W>>,
    tombstones: usize,
}

impl<W> Confirms<W> {
    pub(crate) fn new() -> Self {
        Self { last_tag: 0, outstanding: BTreeMap::new(), tombstones: 0 }
    }

    /// Returns the number of unconfirmed publishes, including timed-out ones.
    pub(crate) fn in_flight(&self) -> usize {
        self.outstanding.len()
    }

    /// Registers a publish whose first byte was written, and returns its delivery tag.
    pub(crate) fn register(&mut self, message_id: String, waiter: W) -> NonZeroU64 {
        let tag = NonZeroU64::MIN.saturating_add(self.last_tag);
        self.last_tag = tag.get();
        let outstanding = Outstanding { message_id, waiter: Some(waiter), returned: None };
        self.outstanding.insert(tag.get(), outstanding);
        tag
    }

    /// Records a return. Must be called once its content is complete, before the channel's next frame.
    pub(crate) fn on_return(&mut self, message_id: &str, code: u16, text: &str) -> Result<(), Violation> {
        let mut matched = false;
        // Returns are rare, so a scan is cheaper than updating an index on every publish.
        for outstanding in self.outstanding.values_mut() {
            if outstanding.message_id == message_id {
                matched = true;
                outstanding.returned = Some((code, text.to_owned()));
            }
        }
        if matched { Ok(()) } else { Err(Violation::UnmatchedReturn) }
    }

    pub(crate) fn on_ack(
        &mut self,
        tag: u64,
        multiple: bool,
        settle: impl FnMut(W, ConfirmResult),
    ) -> Result<(), Violation> {
        self.confirm(tag, multiple, true, settle)
    }

    pub(crate) fn on_nack(
        &mut self,
        tag: u64,
        multiple: bool,
        settle: impl FnMut(W, ConfirmResult),
    ) -> Result<(), Violation> {
        self.confirm(tag, multiple, false, settle)
    }

    /// Applies an ack (`is_ack`) or a nack to `tag` or, with `multiple`, to all tags up to it. Calls
    /// `settle` for each of those publishes that still has a waiter.
    fn confirm(
        &mut self,
        tag: u64,
        multiple: bool,
        is_ack: bool,
        mut settle: impl FnMut(W, ConfirmResult),
    ) -> Result<(), Violation> {
        // Tag 0 means all outstanding publishes, and is valid only with `multiple`.
        let last = if tag == 0 && multiple { self.last_tag } else { tag };
        if tag != 0 && !self.outstanding.contains_key(&tag) || tag == 0 && !multiple {
            return Err(Violation::UnmatchedConfirm { tag });
        }
        if !multiple {
            if let Some(outstanding) = self.outstanding.remove(&tag) {
                self.resolve(tag, outstanding, is_ack, &mut settle);
            }
            return Ok(());
        }
        while let Some(first) = self.outstanding.first_entry() {
            if *first.key() > last {
                break;
            }
            let (tag, outstanding) = first.remove_entry();
            self.resolve(tag, outstanding, is_ack, &mut settle);
        }
        Ok(())
    }

    fn resolve(
        &mut self,
        tag: u64,
        outstanding: Outstanding<W>,
        is_ack: bool,
        settle: &mut impl FnMut(W, ConfirmResult),
    ) {
        let Some(waiter) = outstanding.waiter else {
            self.tombstones -= 1;
            return;
        };
        let settled = match (is_ack, outstanding.returned, NonZeroU64::new(tag)) {
            (true, None, Some(tag)) => ConfirmResult::Acked { tag },
            (true, Some((code, text)), _) => ConfirmResult::Returned { code, text },
            (false, _, _) | (true, None, None) => ConfirmResult::Nacked,
        };
        settle(waiter, settled);
    }

    /// Marks a publish as timed out and returns its waiter, unless it was already confirmed.
    pub(crate) fn on_deadline(&mut self, tag: NonZeroU64) -> Option<W> {
        let waiter = self.outstanding.get_mut(&tag.get())?.waiter.take()?;
        self.tombstones += 1;
        Some(waiter)
    }

    pub(crate) fn check_tombstones(&self) -> Result<(), Violation> {
        if self.tombstones > MAX_TOMBSTONES { Err(Violation::TooManyTombstones) } else { Ok(()) }
    }

    /// Returns the remaining waiters in publish order, when the channel closes.
    pub(crate) fn on_close(self) -> impl Iterator<Item = W> {
        self.outstanding.into_values().filter_map(|outstanding| outstanding.waiter)
    }
}

#[cfg(test)]
mod tests;
