//! Builds the HTTP responses of an idempotent API, for any body type that implements `From<Bytes>`.

use bytes::Bytes;
use consign_core::idempotency::{Answer, Refusal};
use consign_core::ports::StoreError;
use http::header::{CONTENT_TYPE, ETAG, LINK, LOCATION, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use serde_json::{Value, json};

/// The headers that are stored and replayed. Cookies are not, because they belong to a session.
const KEPT: [HeaderName; 3] = [CONTENT_TYPE, LOCATION, ETAG];

const DESCRIBED_BY: &str =
    "<https://datatracker.ietf.org/doc/draft-ietf-httpapi-idempotency-key-header/>; rel=\"describedby\"";

/// Builds a JSON response to store with [`Run::finish`](super::Run::finish).
pub fn json(status: StatusCode, body: &Value) -> Answer {
    Answer {
        status: status.as_u16(),
        headers: b"content-type: application/json\n".into(),
        body: body.to_string().into(),
    }
}

/// Converts a response for storage. Keeps its status, body, `Content-Type`, `Location` and `ETag`.
pub fn answer(response: Response<impl Into<Bytes>>) -> Answer {
    let (head, body) = response.into_parts();
    let kept = head.headers.iter().filter(|(name, _)| KEPT.contains(name));
    let lines =
        kept.flat_map(|(name, value)| [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\n"].concat());
    Answer { status: head.status.as_u16(), headers: lines.collect(), body: body.into() }
}

/// Builds the response to a request that was executed and committed.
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

/// Builds the response to a duplicate request: the stored response plus `Idempotent-Replayed: true`.
pub fn replayed<B: From<Bytes>>(answer: Answer) -> Response<B> {
    let mut response = finished(answer);
    response.headers_mut().insert("idempotent-replayed", HeaderValue::from_static("true"));
    response
}

/// Builds the response to a rejected request: 400, 409, 410 or 422.
pub fn refused<B: From<Bytes>>(refusal: &Refusal) -> Response<B> {
    problem(
        StatusCode::from_u16(refusal.status()).expect("every rejection has a valid HTTP status"),
        &refusal.to_string(),
    )
}

/// Builds a 503 response for a transient error, otherwise a 500. The cause is logged, not sent to the client.
pub fn failed<B: From<Bytes>>(error: &(dyn std::error::Error + 'static)) -> Response<B> {
    tracing::warn!(%error, "idempotent request failed");
    match consign_store::idempotency::meaning(error) {
        Some(StoreError::Unavailable(_) | StoreError::Contended(_) | StoreError::CommitUnknown(_)) => {
            problem(
                StatusCode::SERVICE_UNAVAILABLE,
                "the database is unavailable or busy: retry the request with the same key",
            )
        }
        Some(StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_)) | None => {
            internal_error()
        }
    }
}

pub(super) fn internal_error<B: From<Bytes>>() -> Response<B> {
    problem(StatusCode::INTERNAL_SERVER_ERROR, "the request failed: it is safe to retry with the same key")
}

/// Builds a problem details response (RFC 9457).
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
