//! Requests to an API that run once: who asks, under which token, for what; and what a repeat gets.
//!
//! ```text
//! absent ─ marker, first in the business transaction ─► running ─ answer, COMMIT ─► done ─► spent ─► purged
//!    ▲─────────────── rollback, crash, a session that the database ends ─┘
//! ```
//!
//! "Running" is a row that is not committed, so nothing can get stuck in it and no lease can end under a live request.

use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::json::Json;

/// The longest name of a caller that is stored as it is, in bytes. A longer one is stored as [`Call::hashed_caller`].
pub const CALLER_BYTES_MAX: usize = 64;
/// The longest name of a caller that is accepted, in bytes.
pub const HASHED_CALLER_BYTES_MAX: usize = 64 << 10;
/// The longest token, in bytes.
pub const TOKEN_BYTES_MAX: usize = 255;

/// What tells a repeated request from another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// SHA-256 of the method, a line feed, the path with its query, a line feed, and the body: JSON in its canonical form when the
    /// media type says JSON and it is, else byte by byte. `docs/guides/idempotent-apis.md` has vectors.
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

/// The canonical form piece by piece: `1e999` has a thousand digits there, and a stranger may send a megabyte of such numbers.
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

/// A request, as far as running it once is concerned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    caller: String,
    token: String,
    fingerprint: Fingerprint,
}

impl Call {
    /// `caller` comes from the application's authentication: tokens are each caller's own, so that nobody reads another's answers.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]: the caller or the token is empty or too long, or the token is not printable ASCII.
    pub fn new(
        caller: impl Into<String>,
        token: impl Into<String>,
        fingerprint: Fingerprint,
    ) -> Result<Self, Refusal> {
        let (caller, token) = (caller.into(), token.into());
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

    /// Who asks.
    pub fn caller(&self) -> &str {
        &self.caller
    }

    /// What is stored for a caller longer than [`CALLER_BYTES_MAX`]: the byte 0xFF and the SHA-256 of the name. UTF-8 never
    /// contains 0xFF, so a client cannot choose a short name that equals the stored form of a long one.
    pub fn hashed_caller(&self) -> Option<Vec<u8>> {
        (self.caller.len() > CALLER_BYTES_MAX).then(|| [&[0xff][..], &Sha256::digest(&self.caller)].concat())
    }

    /// The caller's name for its intent.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// What is asked for.
    pub const fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Whether a token without a marker is new, by its own date: a UUID of version 7 that is older than markers are `kept` may have
    /// had one. `now` counts from the Unix epoch.
    ///
    /// # Errors
    /// It is no such UUID, too old, or so far ahead that its marker would go before it is too old.
    pub fn check_date(&self, now: Duration, kept: Duration) -> Result<(), Refusal> {
        let skew = Duration::from_hours(1).min(kept / 2);
        let digits = self.token.replace('-', "");
        let bits =
            u128::from_str_radix(&digits, 16).ok().filter(|bits| digits.len() == 32 && bits >> 76 & 0xf == 7);
        let Some(made) = bits.and_then(|bits| u64::try_from(bits >> 80).ok()).map(Duration::from_millis)
        else {
            return Err(Refusal::Invalid("the key is no UUID of version 7: use one".into()));
        };
        if made > now + skew {
            return Err(Refusal::Invalid("the key is dated in the future: set the client's clock".into()));
        }
        if now.saturating_sub(made) + skew >= kept {
            return Err(Refusal::TooOld);
        }
        Ok(())
    }
}

/// What a request was answered with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The HTTP status, or the application's own number.
    pub status: u16,
    /// Lines of `name: value`, at most [`Answer::HEADER_BYTES_MAX`] in all.
    pub headers: Vec<u8>,
    /// At most [`Answer::BODY_BYTES_MAX`].
    pub body: Bytes,
}

impl Answer {
    /// The bytes that the table takes of headers.
    pub const HEADER_BYTES_MAX: usize = 2048;
    /// The longest body.
    pub const BODY_BYTES_MAX: usize = 64 << 10;
}

/// Why a request neither runs nor gets the answer of an earlier one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// 400.
    #[error("{0}")]
    Invalid(String),
    /// 409.
    #[error("a request with this key is still running: repeat it with the same key")]
    Running,
    /// 410, with the date of the first request.
    #[error("this was done at {0} UTC, and its answer is no longer kept: read the resource")]
    Spent(String),
    /// 410.
    #[error("the key is so old that nobody knows whether this was done: read the resource")]
    TooOld,
    /// 422.
    #[error("this key was used for another request: use a new key for a new intent")]
    OtherRequest,
}

impl Refusal {
    /// Its status in HTTP.
    pub const fn status(&self) -> u16 {
        match self {
            Self::Invalid(_) => 400,
            Self::Running => 409,
            Self::Spent(_) | Self::TooOld => 410,
            Self::OtherRequest => 422,
        }
    }
}
