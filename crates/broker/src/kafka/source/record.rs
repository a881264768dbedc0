//! Converts a record of any producer to a [`Message`]. No record is rejected here.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use consign_core::delivery::{Message, Position};
use rdkafka::Message as _;
use rdkafka::message::{BorrowedMessage, Headers as _};

use crate::envelope::NULL_PAYLOAD;

/// The headers that may hold the id, best first: those of CloudEvents and of Debezium's outbox router.
const ID_HEADERS: &[&str] = &["ce_id", "id"];
/// The same for the type. Debezium's manual calls that header `eventType`.
const TYPE_HEADERS: &[&str] = &["ce_type", "type", "eventType", "event_type"];
/// Keeps an id that is made from the position within 255 bytes.
const TOPIC_IN_ID_MAX: usize = 200;

pub(in crate::kafka) fn message(record: &BorrowedMessage<'_>) -> Message {
    let mut headers = Vec::new();
    if let Some(raw) = record.headers() {
        headers.reserve(raw.count() + 3);
        // rdkafka panics on a name that is not UTF-8, and has no other safe way to read a header.
        let read = |index| catch_unwind(AssertUnwindSafe(|| raw.try_get(index))).ok().flatten();
        let named = (0..raw.count()).filter_map(read);
        headers.extend(named.filter_map(|header| Some((header.key.to_owned(), text(header.value?)))));
    }

    // As in Kafka's own clients, the last header of a name counts.
    let find = |names: &[&str]| {
        let last = |wanted: &&str| headers.iter().rfind(|(name, value)| name == wanted && !value.is_empty());
        names.iter().find_map(last).map(|(_, value)| value.clone())
    };

    let topic = record.topic();
    let partition = record.partition();
    let offset = record.offset();
    let message_type = find(TYPE_HEADERS);
    let id = find(ID_HEADERS).unwrap_or_else(|| {
        // The timestamp tells the record from one at the same position of a deleted topic, whose marker may remain.
        let millis = record.timestamp().to_millis().unwrap_or_default();
        format!("{topic:.TOPIC_IN_ID_MAX$}:{partition}:{offset}:{millis}")
    });
    if record.payload().is_none() && find(&[NULL_PAYLOAD]).is_none() {
        headers.push((NULL_PAYLOAD.to_owned(), "1".to_owned()));
    }

    let mut message = Message {
        id: Some(id),
        message_type,
        headers,
        body: Bytes::copy_from_slice(record.payload().unwrap_or_default()),
        redelivered: false,
        delivery_count: 1,
        source: topic.to_owned(),
        undecodable: None,
    };
    message.set_record(record.key().map(text), Position::new(partition, offset));
    message
}

/// Returns text unchanged, and other bytes as `0x` and hexadecimal digits. A binary number is often valid UTF-8, but
/// then it usually contains NUL, which PostgreSQL cannot store.
fn text(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains('\0') => text.to_owned(),
        _ => format!("0x{}", hex::encode(bytes)),
    }
}
