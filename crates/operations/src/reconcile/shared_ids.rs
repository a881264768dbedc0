//! Finds the events of different outboxes that reach one consumer with the same id.
//!
//! A record that has only this id does not show which of them was applied, so it proves none of them.

use std::collections::HashMap;

use consign_core::event::Event;
use consign_socket::lookup;
use futures_util::{StreamExt, stream};

use super::recipient::{Expectation, Recipient};
use crate::places::{Sender, query_within};

const CONCURRENT_OUTBOXES: usize = 4;

/// For each id, the consumer's keys of the other outboxes' events with that id.
pub(super) type KeysOfOthers = HashMap<String, Vec<Option<String>>>;

/// Returns false for a UUID. Two outboxes have the same one only if the event was copied.
pub(super) fn may_be_shared(id: &str) -> bool {
    let is_hexadecimal = id.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit());
    !(is_hexadecimal && id.split('-').map(str::len).eq([8, 4, 4, 4, 12]))
}

/// Searches the other outboxes for sent events with these ids that the recipient should have received.
///
/// An outbox that cannot be read is left out, because its failure must not stop the verification of the others. Its
/// own verification reports the failure.
pub(super) async fn find_in_other_outboxes(
    recipient: &Recipient,
    sender: &Sender,
    ids: &[&str],
) -> KeysOfOthers {
    let mut searches = Vec::new();
    // The id of a push already depends on its outbox.
    for other in recipient.senders.iter().filter(|_| recipient.receiver().is_some()) {
        if other.name != sender.name && recipient.reads_from(other) {
            searches.push(Box::pin(search(recipient, other, ids)));
        }
    }

    let found: Vec<_> = stream::iter(searches).buffer_unordered(CONCURRENT_OUTBOXES).collect().await;
    let mut keys = KeysOfOthers::new();
    for (id, key) in found.into_iter().flatten() {
        keys.entry(id).or_default().push(key);
    }
    keys
}

/// Returns the id and the key of each event.
async fn search(recipient: &Recipient, sender: &Sender, ids: &[&str]) -> Vec<(String, Option<String>)> {
    let prefix = sender.outbox.ids.prefix.as_deref().unwrap_or_default();
    let ids: Vec<&str> =
        ids.iter().copied().filter(|id| id.starts_with(prefix) && may_be_shared(id)).collect();
    let Some(outbox) = sender.store.as_ref().ok().filter(|_| !ids.is_empty()) else { return Vec::new() };

    let rows = query_within(lookup::timeout(), outbox.revisit_rows(&ids)).await.unwrap_or_default();
    let sent = rows.iter().filter(|row| row.walked.is_sent).map(|row| &row.walked.event);
    sent.filter(|event| recipient.expects(sender, event) != Expectation::No)
        .map(|event: &Event| (event.id.to_string(), recipient.key(sender, event)))
        .collect()
}
