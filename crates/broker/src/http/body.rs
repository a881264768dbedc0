//! Decompresses the body of an HTTP response, and extracts the *reference* from it: the provider's id for the
//! operation, such as a refund id, which is recorded with the answer.

use std::io::Read;

use consign_core::json::Json;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use hyper::header::CONTENT_ENCODING;

use super::connection::HttpResponse;

/// Maximum size of a body that is parsed, both before and after decompression.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;

impl HttpResponse {
    /// Decodes gzip and deflate, which some servers apply even though the request asks for `identity`.
    pub(super) fn decompress(&mut self) {
        let inflate = |decoder: &mut dyn Read| {
            let mut plain = Vec::new();
            decoder.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok().map(|_| plain)
        };
        let body = &self.body[..];
        let plain = match self.coding().filter(|_| self.complete).as_deref() {
            Some("gzip" | "x-gzip") => inflate(&mut MultiGzDecoder::new(body)),
            // Some servers leave out the zlib wrapper (RFC 9110, section 8.4.1.2).
            Some("deflate") => {
                inflate(&mut ZlibDecoder::new(body)).or_else(|| inflate(&mut DeflateDecoder::new(body)))
            }
            Some(_) | None => None,
        };
        if let Some(plain) = plain {
            self.headers.remove(CONTENT_ENCODING);
            self.complete = plain.len() <= BODY_BYTES_MAX;
            self.body = plain;
        }
    }

    fn coding(&self) -> Option<String> {
        let coding = self.headers.get(CONTENT_ENCODING)?.to_str().ok()?.trim().to_ascii_lowercase();
        Some(coding).filter(|coding| !coding.is_empty() && coding != "identity")
    }

    /// Parses the body as JSON. Invalid UTF-8 becomes U+FFFD, so the conditions in `rules.rs`, which compare exact
    /// values, must not use this result.
    pub(super) fn lenient_json(&self) -> Result<Json, String> {
        if self.body.len() > BODY_BYTES_MAX {
            return Err(format!("the body exceeds the limit of {BODY_BYTES_MAX} bytes"));
        }
        if !self.complete {
            return Err("the body was cut off, or did not arrive before the deadline".into());
        }
        Json::parse(String::from_utf8_lossy(&self.body).as_bytes()).map_err(|invalid| match self.coding() {
            Some(coding) => {
                format!(
                    "cannot decode the body's Content-Encoding {coding:.40} (gzip and deflate are supported)"
                )
            }
            None => format!("the body is {invalid}"),
        })
    }

    /// Returns the string or number at a JSON pointer.
    pub(super) fn reference(&self, pointer: &str) -> Result<String, String> {
        match self.lenient_json()?.pointer(pointer) {
            Some(Json::Text(text))
                if text.contains(char::REPLACEMENT_CHARACTER) && str::from_utf8(&self.body).is_err() =>
            {
                Err(format!("the value at {pointer} is not UTF-8"))
            }
            Some(Json::Text(text)) if text.is_empty() => Err(format!("the value at {pointer} is empty")),
            Some(Json::Text(text)) => Ok(text.clone()),
            Some(other) => {
                other.number_text().ok_or_else(|| format!("the value at {pointer} is {}", other.kind()))
            }
            None => Err(format!("the body has no value at {pointer}")),
        }
    }

    /// Like [`HttpResponse::reference`], but logs a warning instead of returning an error.
    pub(super) fn expected_reference(&self, pointer: &str) -> Option<String> {
        let warn = |cause: &String| {
            tracing::warn!(
                status = self.status, %cause,
                "cannot read the provider's reference from the response; recording null"
            );
        };
        self.reference(pointer).inspect_err(warn).ok()
    }
}
