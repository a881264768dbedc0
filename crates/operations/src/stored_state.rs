//! Parses the state that processes share in `consign_process`.
//!
//! A state that cannot be parsed never counts as absent, because it may hold reported losses, or a change that makes a
//! replay unsafe. It is an error, and stays in its row: a later version of consign may have written it.

use consign_core::ports::StoreError;
use consign_store::operators::entry::EntrySubject;
use serde::de::DeserializeOwned;

/// Returns the default if there is no `text`, and [`StoreError::Data`] if it cannot be parsed.
pub(crate) fn parse<T: DeserializeOwned + Default>(
    subject: EntrySubject<'_>,
    text: Option<&str>,
) -> Result<T, StoreError> {
    let Some(text) = text else { return Ok(T::default()) };
    serde_json::from_str(text).map_err(|error| {
        let content = match subject {
            EntrySubject::Verification(_) => "the consumer's reported and accepted losses",
            EntrySubject::Consumers => "the earlier names and keys of all consumers",
            EntrySubject::Destinations => "which service relays each outbox",
        };
        StoreError::Data(format!(
            "the row of consign_process with the subject {:?} cannot be parsed ({error}). If a later version of consign \
             has written it, use that version. Otherwise restore the row, or delete it to forget {content}",
            subject.name()
        ))
    })
}
