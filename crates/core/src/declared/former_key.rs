//! Recognizes the messages that a consumer has applied before its key was changed.
//!
//! The earlier config is gone by then, and only the *description* of its key is stored, such as `order:{/orderId}`. A
//! description lacks the types of the values, so one message can have several [`FormerKey`]s.

use super::{BindingSource, DeclaredConsumer};
use crate::delivery::Message;
use crate::event::OUTBOX_HEADER;
use crate::json::Json;
use crate::operation::{Comparison, Operation, StoredMarker, content_part, outbox_hash, outbox_part};
use crate::value::{Value, ValueType};

/// Precedes a header's name in a description.
const HEADER: &str = "header ";

/// A key under which an earlier config may have applied a message.
#[derive(Clone, Debug)]
pub struct FormerKey {
    pub(crate) key: String,
    scope: KeyScope,
    /// The message's content fingerprint.
    content: Comparison,
    /// The hash of the outbox that the message names.
    outbox: Option<String>,
}

/// Which messages have the same former key.
#[derive(Clone, Copy, Debug)]
enum KeyScope {
    /// Only messages with the same id, which some producers reuse.
    OneId,
    /// Only messages that also have the same present key.
    OnePresentKey,
    /// Also messages that the present key tells apart.
    Wider,
}

impl FormerKey {
    /// Returns whether the marker under this key shows that the operation was applied.
    pub(crate) fn is_applied(&self, operation: &Operation, marker: &StoredMarker) -> bool {
        let marker_outbox = marker.fingerprint.as_deref().and_then(outbox_part);
        if marker_outbox.zip(self.outbox.as_deref()).is_some_and(|(applied, own)| applied != own) {
            return false;
        }

        let marker_id = marker.event_id.as_deref();
        let has_own_id = operation.event_id.as_ref().is_some_and(|id| marker_id == Some(id.as_str()));
        let has_own_values = || self.content.matches(marker) && !has_other_values(operation, marker);
        match self.scope {
            // A marker with another id was written under a present key that only looks the same.
            KeyScope::OneId => marker_id.is_none_or(|id| self.key.contains(id)) && has_own_values(),
            KeyScope::OnePresentKey => has_own_id || has_own_values(),
            KeyScope::Wider => has_own_id,
        }
    }
}

/// The comparison may have changed with the key, so a value that the marker lacks is no difference.
fn has_other_values(operation: &Operation, marker: &StoredMarker) -> bool {
    match &operation.comparison {
        Comparison::Columns(columns) => columns.iter().any(|compared| {
            let stored = marker.columns.get(&compared.column).and_then(Option::as_deref);
            stored.is_some() && !compared.value.same_as_stored(stored)
        }),
        digest @ Comparison::Fingerprint(_) => {
            let is_digest = |stored: &str| content_part(stored).bytes().all(|it| it.is_ascii_hexdigit());
            marker.fingerprint.as_deref().is_some_and(is_digest) && !digest.matches(marker)
        }
    }
}

impl DeclaredConsumer {
    /// Returns the key's template with the source of each value, as in `order:{/orderId}`. A binding's name does not
    /// matter. The text is stored, so its format must never change.
    pub fn describe_key(&self) -> String {
        let header = |header: &String| format!("{HEADER}{header}");
        let mut text = self.key.as_str().to_owned();
        for name in self.key.names() {
            let source = match self.bindings.get(name).map(|binding| &binding.source) {
                Some(BindingSource::Pointer(pointer)) => Some(pointer.clone()),
                Some(BindingSource::Header(name)) => Some(header(name)),
                None if name == "event_id" => self.format.id_header.as_ref().map(header),
                None if name == "event_type" => self.format.type_header.as_ref().map(header),
                None => None,
            };
            if let Some(source) = source {
                text = text.replace(&format!("{{{name}}}"), &format!("{{{source}}}"));
            }
        }
        text
    }

    /// Also skips the messages that were applied under these keys, which are results of [`Self::describe_key`].
    #[must_use]
    pub fn with_former_keys(self, former_keys: Vec<String>) -> Self {
        Self { former_keys, ..self }
    }

    /// `decoded` is the result of [`Self::decode`] for `received`.
    pub(super) fn former_keys_of(&self, received: &Message, decoded: &Message) -> Vec<FormerKey> {
        if self.former_keys.is_empty() {
            return Vec::new();
        }
        let payload = Json::parse(&decoded.body).unwrap_or(Json::Null);
        let content = Comparison::content_of(decoded);
        let outbox = decoded.last_header(OUTBOX_HEADER).map(outbox_hash);

        let mut former_keys = Vec::new();
        for description in &self.former_keys {
            let scope = self.scope_of(description);
            for key in render(description, received, &payload) {
                former_keys.push(FormerKey { key, scope, content: content.clone(), outbox: outbox.clone() });
            }
        }
        former_keys
    }

    fn scope_of(&self, description: &str) -> KeyScope {
        // Besides the outbox's name, a key can take only the message's id and type from headers.
        let is_id = |source: &str| match source.strip_prefix(HEADER) {
            Some(name) => name != OUTBOX_HEADER && Some(name) != self.format.type_header.as_deref(),
            None => source == "event_id",
        };
        if sources(description).any(is_id) {
            KeyScope::OneId
        } else if sources(&self.describe_key()).all(|needed| sources(description).any(|it| it == needed)) {
            KeyScope::OnePresentKey
        } else {
            KeyScope::Wider
        }
    }
}

fn sources(description: &str) -> impl Iterator<Item = &str> {
    description.split(['{', '}']).skip(1).step_by(2)
}

/// Returns each key that the description can give the message, and none if the message lacks a value.
fn render(description: &str, message: &Message, payload: &Json) -> Vec<String> {
    let mut keys = vec![String::new()];
    for (index, part) in description.split(['{', '}']).enumerate() {
        let texts = if index % 2 == 0 { vec![part.to_owned()] } else { read(part, message, payload) };
        keys = keys.iter().flat_map(|key| texts.iter().map(move |text| format!("{key}{text}"))).collect();
    }
    keys
}

/// Returns the value's text for each type that it can have.
fn read(source: &str, message: &Message, payload: &Json) -> Vec<String> {
    const TYPES: [ValueType; 5] =
        [ValueType::String, ValueType::Integer, ValueType::Decimal, ValueType::Boolean, ValueType::Timestamp];
    match (source, source.strip_prefix(HEADER)) {
        ("event_id", _) => Vec::from_iter(message.id.clone()),
        ("event_type", _) => Vec::from_iter(message.message_type.clone()),
        // Without the header, a message keeps the id or the type that its broker gives.
        (_, Some(name)) => match message.text_header(name) {
            Some(text) => vec![text.into_owned()],
            None => message.id.iter().chain(&message.message_type).cloned().collect(),
        },
        (pointer, None) => {
            let Some(json) = payload.pointer(pointer) else { return Vec::new() };
            let values = TYPES.iter().filter_map(|value_type| Value::read(json, *value_type).ok());
            let mut texts: Vec<String> = values.filter(|it| *it != Value::Null).map(|it| it.text()).collect();
            texts.dedup();
            texts
        }
    }
}
