//! Stores the payload of a pushed message so that it is read back byte for byte, whatever the column's type.
//!
//! A consumer with `push_to` stores each message as an outbox event, which the relay *pushes* over HTTP.
//!
//! | The column | `payload` holds | Added header |
//! |---|---|---|
//! | keeps the payload | the payload | none |
//! | rewrites JSON | the rewritten JSON | the original text |
//! | may reject the payload | a JSON string with the payload in base64 | the encoding |

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use consign_core::event::{Event, NewEvent};
use consign_core::json::{Json, unmarked};

use crate::driver::dialect::Dialect;
use crate::table::headers;
use crate::table::introspection::{ColumnKind, TableShape};

const ORIGINAL: &str = "consign-payload";
const ENCODING: &str = "consign-payload-encoding";

/// Changes the event into the form that the table stores without a loss.
pub(crate) fn encode(event: &mut NewEvent, shape: &TableShape, dialect: Dialect) {
    let (Some(payload), Some(column)) = (event.payload.clone(), shape.column("payload")) else { return };
    if !matches!(column.kind, ColumnKind::Json | ColumnKind::Text) {
        return;
    }

    // MariaDB reports a JSON column as text with a certain collation, but accepts only JSON in it.
    let is_plain_text = column.kind == ColumnKind::Text
        && dialect.json_as_text.is_none_or(|(declared, collation)| {
            column.declared != declared || column.collation.as_deref() != Some(collation)
        });
    // Base64 would need a third more room. PostgreSQL rejects NUL in text.
    if is_plain_text && std::str::from_utf8(&payload).is_ok_and(|text| !text.contains('\0')) {
        return;
    }

    // `unmarked` removes a byte-order mark, which a JSON column would reject.
    let is_json = Json::parse(&payload).is_ok() && unmarked(&payload).len() == payload.len();
    if let Some(text) = std::str::from_utf8(&payload).ok().filter(|_| is_json) {
        if dialect.rewritten_json != Some(column.declared.as_str()) {
            return;
        }
        // The column rewrites JSON, so try to keep the original in a header. If that fails, use base64 below.
        event.headers.push((ORIGINAL.into(), text.into()));
        let written = headers::write(&event.headers).ok().flatten().unwrap_or_default();
        let has_room = shape.column("headers").is_some_and(|column| column.excess(&written).is_none());
        // jsonb rejects this escape.
        if has_room && !text.contains(r"\u0000") {
            return;
        }
        event.headers.pop();
    }

    event.payload = Some(format!("\"{}\"", STANDARD.encode(&payload)).into());
    event.headers.push((ENCODING.into(), "base64".into()));
}

/// Restores the payload of a pushed event. Leaves other events unchanged.
pub(crate) fn decode(event: &mut Event) -> Result<(), String> {
    if event.pushed_by().is_none() {
        return Ok(());
    }
    let mut take = |header: &str| {
        let position = event.headers.iter().position(|(name, _)| name == header)?;
        Some(event.headers.remove(position).1)
    };
    if let Some(original) = take(ORIGINAL) {
        event.payload = Some(original.into());
    } else if take(ENCODING).is_some() {
        let decoded = match Json::parse(event.payload.as_deref().unwrap_or_default()) {
            Ok(Json::Text(text)) => STANDARD.decode(text).ok(),
            _ => None,
        };
        let damaged = || {
            format!("the payload is not a JSON string in base64: restore it, or remove the header {ENCODING}")
        };
        event.payload = Some(decoded.ok_or_else(damaged)?.into());
    }
    Ok(())
}
