//! Idempotent API requests: a request runs once per caller and idempotency key, and retries get the stored
//! response.
//!
//! ```text
//! absent ─ insert marker ─► running ─ store response, COMMIT ─► done ─► response expired ─► purged
//!    ▲──── rollback or crash ──┘
//! ```
//!
//! "Running" is an uncommitted row of the business transaction, so it needs no lease and cannot get stuck.

use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::json::Json;

/// Maximum length of a caller name that is stored unchanged. Longer names use [`Call::hashed_caller`].
pub const CALLER_BYTES_MAX: usize = 64;
/// Maximum length of a caller name.
pub const HASHED_CALLER_BYTES_MAX: usize = 64 << 10;
/// Maximum length of an idempotency key.
pub const TOKEN_BYTES_MAX: usize = 255;

/// A digest that distinguishes a retry from a different request with the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// Returns the SHA-256 of the method, a line feed, the path and query, a line feed, and the body. Valid
    /// JSON with a JSON media type is hashed in canonical form. See `docs/guides/idempotent-apis.md`.
    pub fn of(method: &str, target: &str, content_type: &str, body: &[u8]) -> Self {
        let media = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let is_json = media == "application/json" || media.ends_with("+json");
        let mut digest = Sha256::new_with_prefix(format!("{method}\n{target}\n"));
        match is_json.then(|| Json::parse(body)) {
            Some(Ok(json)) => feed(&mut digest, &json),
            Some(Err(_)) | None => digest.update(body),
        }
        Self(digest.finalize().into())
    }
}

/// Hashes the canonical form incrementally, because an attacker's `1e999` expands to 1,000 digits.
fn feed(digest: &mut Sha256, json: &Json) {
    match json {
        Json::Array(items) => {
            digest.update("[");
            for (index, item) in items.iter().enumerate() {
                digest.update(if index > 0 { "," } else { "" });
                feed(digest, item);
            }
            digest.update("]");
        }
        Json::Object(entries) => {
            digest.update("{");
            for (index, (key, value)) in entries.iter().enumerate() {
                digest.update(if index > 0 { "," } else { "" });
                digest.update(Json::Text(key.clone()).canonical() + ":");
                feed(digest, value);
            }
            digest.update("}");
        }
        Json::Null | Json::Boolean(_) | Json::Number(_) | Json::Text(_) => digest.update(json.canonical()),
    }
}

/// The caller, idempotency key and fingerprint of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    caller: String,
    token: String,
    fingerprint: Fingerprint,
}

impl Call {
    /// Validates the lengths, and that `token` (the idempotency key) is printable ASCII. `caller` must come
    /// from authentication: keys are scoped by caller, so that no client can read another's responses.
    pub fn new(
        caller: impl Into<String>,
        token: impl Into<String>,
        fingerprint: Fingerprint,
    ) -> Result<Self, Refusal> {
        let caller = caller.into();
        let token = token.into();
        for (what, bytes, max) in
            [("caller's name", caller.len(), HASHED_CALLER_BYTES_MAX), ("key", token.len(), TOKEN_BYTES_MAX)]
        {
            if !(1..=max).contains(&bytes) {
                return Err(Refusal::Invalid(format!("the {what} has {bytes} bytes: use 1 to {max}")));
            }
        }
        if !token.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
            return Err(Refusal::Invalid("the key is not printable ASCII: use a UUID".into()));
        }
        Ok(Self { caller, token, fingerprint })
    }

    /// Returns the authenticated caller.
    pub fn caller(&self) -> &str {
        &self.caller
    }

    /// What is stored for a caller longer than [`CALLER_BYTES_MAX`]: the byte 0xFF and the SHA-256 of the name. UTF-8 never
    /// contains 0xFF, so a client cannot choose a short name that equals the stored form of a long one.
    pub fn hashed_caller(&self) -> Option<Vec<u8>> {
        (self.caller.len() > CALLER_BYTES_MAX).then(|| [&[0xff][..], &Sha256::digest(&self.caller)].concat())
    }

    /// Returns the idempotency key.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Returns the request's fingerprint.
    pub const fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Checks that a key without a marker is really new: it must be a version 7 UUID whose timestamp is
    /// neither in the future nor older than the marker retention `kept`. `now` counts from the Unix epoch.
    pub fn check_date(&self, now: Duration, kept: Duration) -> Result<(), Refusal> {
        // The tolerance for the client's clock.
        let skew = Duration::from_hours(1).min(kept / 2);
        let digits = self.token.replace('-', "");
        // The top 48 bits of such a UUID are its Unix time in milliseconds, and the next 4 its version (RFC
        // 9562).
        let bits =
            u128::from_str_radix(&digits, 16).ok().filter(|bits| digits.len() == 32 && bits >> 76 & 0xf == 7);
        let Some(made) = bits.and_then(|bits| u64::try_from(bits >> 80).ok()).map(Duration::from_millis)
        else {
            return Err(Refusal::Invalid("the key is not a version 7 UUID: generate one".into()));
        };
        if made > now + skew {
            return Err(Refusal::Invalid(
                "the key's timestamp is in the future: correct the client's clock".into(),
            ));
        }
        if now.saturating_sub(made) + skew >= kept {
            return Err(Refusal::TooOld);
        }
        Ok(())
    }
}

/// The stored response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status, or an application-defined code.
    pub status: u16,
    /// Lines of `name: value`, at most [`Answer::HEADER_BYTES_MAX`] in all.
    pub headers: Vec<u8>,
    /// The body, at most [`Answer::BODY_BYTES_MAX`] bytes.
    pub body: Bytes,
}

impl Answer {
    /// Maximum size of the stored headers.
    pub const HEADER_BYTES_MAX: usize = 2048;
    /// Maximum size of the stored body.
    pub const BODY_BYTES_MAX: usize = 64 << 10;
}

/// Why a request is neither executed nor answered with a stored response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The key or the caller is invalid (400).
    #[error("{0}")]
    Invalid(String),
    /// A request with the same key is in progress (409).
    #[error("a request with this key is still running: retry with the same key")]
    Running,
    /// The response has expired (410). The text is the timestamp of the first request.
    #[error("this request was completed at {0} UTC, and its response is no longer stored: read the resource")]
    Spent(String),
    /// The key is older than the marker retention (410).
    #[error("the key is too old to check whether this request was already completed: read the resource")]
    TooOld,
    /// The key was used for a different request (422).
    #[error("this key was used for a different request: use a new key for each new request")]
    OtherRequest,
}

impl Refusal {
    /// Returns the HTTP status.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Invalid(_) => 400,
            Self::Running => 409,
            Self::Spent(_) | Self::TooOld => 410,
            Self::OtherRequest => 422,
        }
    }
}
