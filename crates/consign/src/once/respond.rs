//! The responses of an idempotent API, for any body that can be made of bytes.

use bytes::Bytes;
use consign_core::once::{Answer, Refusal};
use consign_core::ports::StoreError;
use http::header::{CONTENT_TYPE, ETAG, LINK, LOCATION, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use serde_json::{Value, json};

/// The headers that belong to an answer. A cookie belongs to a session.
const KEPT: [HeaderName; 3] = [CONTENT_TYPE, LOCATION, ETAG];

const DESCRIBED_BY: &str =
    "<https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/>; rel=\"describedby\"";

/// An answer of JSON, for [`Run::finish`](super::Run::finish).
pub fn json(status: StatusCode, body: &Value) -> Answer {
    Answer {
        status: status.as_u16(),
        headers: b"content-type: application/json\n".into(),
        body: body.to_string().into(),
    }
}

/// Any other answer: a response's status, its body, and its `Content-Type`, `Location` and `ETag`.
pub fn answer(response: Response<impl Into<Bytes>>) -> Answer {
    let (head, body) = response.into_parts();
    let kept = head.headers.iter().filter(|(name, _)| KEPT.contains(name));
    let lines =
        kept.flat_map(|(name, value)| [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\n"].concat());
    Answer { status: head.status.as_u16(), headers: lines.collect(), body: body.into() }
}

/// The response to a request that was run and committed.
pub fn finished<B: From<Bytes>>(answer: Answer) -> Response<B> {
    let header = |line: &[u8]| {
        let (name, value) = line.split_at(line.iter().position(|byte| *byte == b':')?);
        let name = HeaderName::from_bytes(name).ok().filter(|name| KEPT.contains(name))?;
        Some((name, HeaderValue::from_bytes(value[1..].trim_ascii()).ok()?))
    };
    let mut response = Response::new(answer.body.into());
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::OK);
    response.headers_mut().extend(answer.headers.split(|byte| *byte == b'\n').filter_map(header));
    response
}

/// The same once more, with `Idempotent-Replayed: true`.
pub fn replayed<B: From<Bytes>>(answer: Answer) -> Response<B> {
    let mut response = finished(answer);
    response.headers_mut().insert("idempotent-replayed", HeaderValue::from_static("true"));
    response
}

/// 400, 409, 410 or 422.
pub fn refused<B: From<Bytes>>(refusal: &Refusal) -> Response<B> {
    problem(
        StatusCode::from_u16(refusal.status()).expect("refusals have statuses of HTTP"),
        &refusal.to_string(),
    )
}

/// 503 where a repeat may succeed, else 500. The cause goes to the log, not to the client.
pub fn failed<B: From<Bytes>>(error: &(dyn std::error::Error + 'static)) -> Response<B> {
    tracing::warn!(%error, "a request failed");
    match consign_store::once::meaning(error) {
        Some(StoreError::Unavailable(_) | StoreError::Contended(_) | StoreError::CommitUnknown(_)) => {
            problem(
                StatusCode::SERVICE_UNAVAILABLE,
                "the database is away or busy: repeat the request with the same key",
            )
        }
        Some(StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_)) | None => broken(),
    }
}

pub(super) fn broken<B: From<Bytes>>() -> Response<B> {
    problem(StatusCode::INTERNAL_SERVER_ERROR, "the request failed: it may be repeated with the same key")
}

/// As RFC 9457 says.
pub(super) fn problem<B: From<Bytes>>(status: StatusCode, detail: &str) -> Response<B> {
    let body = json!({ "title": status.canonical_reason(), "status": status.as_u16(), "detail": detail });
    let mut response = finished(json(status, &body));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
    headers.insert(LINK, HeaderValue::from_static(DESCRIBED_BY));
    if matches!(status, StatusCode::CONFLICT | StatusCode::SERVICE_UNAVAILABLE) {
        headers.insert(RETRY_AFTER, 1.into());
    }
    response
}
