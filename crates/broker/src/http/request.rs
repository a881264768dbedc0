//! Builds the HTTP request for an event. The body comes from the outbox row, so retries are identical.
//!
//! A call is built in two steps. [`post`] runs before connecting, so that an invalid event fails early.
//! [`authorize_and_sign`] completes the request just before it is sent. [`lookup`] builds the GET that asks the
//! provider whether it executed an earlier call.

use std::collections::HashMap;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use consign_core::call_size::{BODY_BYTES_MAX, check_body};
use consign_core::event::{Event, OUTBOX_HEADER};
use consign_core::forwarded::forwarded_json;
use consign_core::json::{Json, unmarked};
use consign_core::lease::PublishAttempt;
use consign_core::route::DestinationName;
use hyper::Method;
use hyper::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderName, HeaderValue, USER_AGENT,
};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::value::RawValue;

use super::rules::ReceiverKind;
use super::{Credentials, Options, Url, signing, wall_clock};
use crate::envelope;
use crate::envelope::WireMessage;

/// Characters that the CloudEvents 1.0 HTTP binding percent-encodes in headers (section 3.1.3.2).
const ATTRIBUTE_ESCAPES: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');
/// Also escapes `+`, which form decoders such as Java's `URLDecoder` read as a space.
const TYPE_ESCAPES: &AsciiSet = &ATTRIBUTE_ESCAPES.add(b'+');
/// A longer encoded type is not sent, because servers reject large headers. Any 255 characters fit.
const TYPE_BYTES_MAX: usize = 4096;

const TYPE_HEADER: &str = "consign-event-type";
const FORWARDED_HEADER: &str = "consign-headers";

pub(super) type HttpRequest = hyper::Request<Bytes>;

/// How the payload is encoded in the request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// The payload is sent unchanged.
    Json,
    /// The payload, a flat JSON object, is sent as form fields.
    Form,
    /// The payload is sent unchanged, with the CloudEvents attributes as headers.
    CloudEvents,
}

/// Builds the parts of the request that do not depend on the idempotency key. Fails if the event is invalid.
pub(super) fn post(
    options: &Options,
    name: &DestinationName,
    event: &Event,
    attempt: PublishAttempt,
) -> Result<HttpRequest, String> {
    let payload = event.payload.clone().unwrap_or_default();
    let (body, media) = match options.encoding {
        // An oversized payload is not parsed. It takes the next arm, and fails the size check below.
        Encoding::Form if payload.len() <= BODY_BYTES_MAX => {
            (form(&payload)?, Some("application/x-www-form-urlencoded"))
        }
        Encoding::Json | Encoding::CloudEvents | Encoding::Form => {
            (payload, envelope::content_type(event, envelope::JSON))
        }
    };
    let bytes = body.len();
    check_body(bytes)?;

    let mut request = HttpRequest::new(body);
    *request.method_mut() = Method::POST;
    media.map_or(Ok(()), |media| set(&mut request, CONTENT_TYPE.as_str(), media))?;
    request.headers_mut().insert(CONTENT_LENGTH, bytes.into());

    // `authorize_and_sign` replaces this header if the destination configures one of the same name.
    let event_type = utf8_percent_encode(&event.event_type, TYPE_ESCAPES).to_string();
    if event_type.len() <= TYPE_BYTES_MAX {
        set(&mut request, TYPE_HEADER, &event_type)?;
    }
    let is_outbox = |(name, value): &&(String, String)| {
        name == OUTBOX_HEADER
            && value.len() <= TYPE_BYTES_MAX
            && value.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if let Some((name, outbox)) = event.headers.iter().rfind(is_outbox) {
        set(&mut request, name, outbox)?;
    }

    for (name, value) in event.trace_context() {
        set(&mut request, name, value.trim())?;
    }
    // A push passes on headers of the consumed message to its handler, as one JSON value.
    if event.pushed_by().is_some() {
        set(&mut request, FORWARDED_HEADER, &forwarded_json(&event.headers, attempt)?)?;
    }

    if options.encoding == Encoding::CloudEvents {
        for (name, value) in envelope::headers(event, &format!("consign/{name}")) {
            if let Some(attribute) = name.strip_prefix(envelope::CLOUD_EVENTS_PREFIX) {
                set(
                    &mut request,
                    &format!("ce-{attribute}"),
                    &utf8_percent_encode(&value, ATTRIBUTE_ESCAPES).to_string(),
                )?;
            }
        }
    }
    Ok(request)
}

/// Returns the request that would be sent for an event. Leaves out the idempotency key, and the parts that may be
/// secret: the URL's path, the credentials and the signatures.
pub fn preview(options: &Options, name: &DestinationName, event: &Event) -> Result<WireMessage, String> {
    let (head, body) = post(options, name, event, PublishAttempt::default())?.into_parts();
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    Ok(WireMessage {
        address: vec![("url", options.url.to_string())],
        headers: head.headers.iter().map(|(name, value)| (name.to_string(), text(value))).collect(),
        body: Some(body.into()),
        ..WireMessage::default()
    })
}

/// Adds the URL, credentials, idempotency key and signatures.
pub(super) fn authorize_and_sign(
    mut request: HttpRequest,
    options: &Options,
    credentials: &Credentials,
    event: &Event,
    key: &str,
) -> Result<HttpRequest, String> {
    let (head, _) = get(&options.url, credentials, event, key)?.into_parts();
    *request.uri_mut() = head.uri;
    request.headers_mut().extend(head.headers);
    let quote = if options.key_quoted { "\"" } else { "" };
    set(&mut request, options.key_header.as_str(), &format!("{quote}{key}{quote}"))?;
    // The `webhook-` headers follow the Standard Webhooks specification. A push gets the id even if it is unsigned.
    if ReceiverKind::of(event, credentials) != ReceiverKind::Provider {
        set(&mut request, "webhook-id", key)?;
    }
    if !credentials.signing.is_empty() {
        let seconds = wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let signatures = signing::sign(&credentials.signing, key, seconds, request.body());
        let covered = [TYPE_HEADER, FORWARDED_HEADER]
            .map(|name| request.headers().get(name).map(HeaderValue::as_bytes).unwrap_or_default());
        let header_signatures = signing::sign_headers(&credentials.signing, key, seconds, covered);
        set(&mut request, "consign-signature", &header_signatures)?;
        set(&mut request, "webhook-timestamp", &seconds.to_string())?;
        set(&mut request, "webhook-signature", &signatures)?;
    }
    Ok(request)
}

/// Builds a lookup request that bypasses caches. A 404 is cacheable by default (RFC 9110, section 15.5.5),
/// and a stale "absent" would cause a duplicate call.
pub(super) fn lookup(
    url: &Url,
    credentials: &Credentials,
    event: &Event,
    key: &str,
) -> Result<HttpRequest, String> {
    let mut request = get(url, credentials, event, key)?;
    request.headers_mut().append(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    Ok(request)
}

/// Builds a GET request with the URL, the credentials and the headers that all requests share.
fn get(url: &Url, credentials: &Credentials, event: &Event, key: &str) -> Result<HttpRequest, String> {
    let mut request = HttpRequest::default();
    *request.uri_mut() = url.target(event, key)?;
    request.headers_mut().extend([
        (HOST, url.host_header()),
        (USER_AGENT, HeaderValue::from_static(concat!("consign/", env!("CARGO_PKG_VERSION")))),
        (ACCEPT_ENCODING, HeaderValue::from_static("identity")),
    ]);
    request.headers_mut().extend(credentials.headers.clone());
    Ok(request)
}

fn set(request: &mut HttpRequest, name: &str, value: &str) -> Result<(), String> {
    let (Ok(header), Ok(value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) else {
        return Err(format!(
            "the header {name:?} contains a character that HTTP forbids, such as a line break: remove the \
             character"
        ));
    };
    request.headers_mut().insert(header, value);
    Ok(())
}

/// Encodes a flat JSON object as form fields, without the null ones.
fn form(payload: &[u8]) -> Result<Bytes, String> {
    const FIX: &str = "encode = \"form\" needs a flat object, with keys such as \"metadata[order]\"";
    let fields = match Json::parse(payload) {
        Ok(Json::Object(fields)) => fields,
        Ok(other) => return Err(format!("the payload is {}: {FIX}", other.kind())),
        Err(invalid) => return Err(format!("the payload is {invalid}: {FIX}")),
    };
    // Copy numbers verbatim: `Json` normalizes them, but a provider may sign or compare `10.50` as text.
    let raw_values: HashMap<String, &RawValue> = serde_json::from_slice(unmarked(payload))
        .map_err(|_| format!("the payload is not valid JSON: {FIX}"))?;
    let mut form = form_urlencoded::Serializer::new(String::new());
    for (name, value) in &fields {
        match value {
            Json::Null => continue,
            Json::Text(text) => form.append_pair(name, text),
            Json::Boolean(_) | Json::Number(_) => form.append_pair(name, raw_values[name].get()),
            Json::Array(_) | Json::Object(_) => {
                return Err(format!("{name:?} of the payload is {}: {FIX}", value.kind()));
            }
        };
    }
    Ok(form.finish().into())
}
