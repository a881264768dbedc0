//! The body of a response: its content coding, the reference in it, and why it cannot be read.

use std::io::Read;

use consign_core::json::Json;
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use hyper::header::CONTENT_ENCODING;

use super::connection::Response;

/// A longer body is not parsed. The limit holds before and after decompression.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;

impl Response {
    /// Undoes gzip and deflate, which some servers apply although the request asks for `identity`.
    pub(super) fn decompress(&mut self) {
        let inflate = |decoder: &mut dyn Read| {
            let mut plain = Vec::new();
            decoder.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok().map(|_| plain)
        };
        let body = &self.body[..];
        let plain = match self.coding().filter(|_| self.whole).as_deref() {
            Some("gzip" | "x-gzip") => inflate(&mut MultiGzDecoder::new(body)),
            // Some servers leave out the zlib wrapper (RFC 9110, section 8.4.1.2).
            Some("deflate") => {
                inflate(&mut ZlibDecoder::new(body)).or_else(|| inflate(&mut DeflateDecoder::new(body)))
            }
            Some(_) | None => None,
        };
        if let Some(plain) = plain {
            self.headers.remove(CONTENT_ENCODING);
            (self.whole, self.body) = (plain.len() <= BODY_BYTES_MAX, plain);
        }
    }

    fn coding(&self) -> Option<String> {
        let coding = self.headers.get(CONTENT_ENCODING)?.to_str().ok()?.trim().to_ascii_lowercase();
        Some(coding).filter(|coding| !coding.is_empty() && coding != "identity")
    }

    /// The body as JSON, or why it is none. Bytes that are not UTF-8 become U+FFFD, so this is no basis for a condition.
    pub(super) fn lenient_json(&self) -> Result<Json, String> {
        if self.body.len() > BODY_BYTES_MAX {
            return Err(format!("the body exceeds the limit of {BODY_BYTES_MAX} bytes"));
        }
        if !self.whole {
            return Err("the body was cut off, or did not arrive before the deadline".into());
        }
        Json::parse(String::from_utf8_lossy(&self.body).as_bytes()).map_err(|invalid| match self.coding() {
            Some(coding) => {
                format!("the body's Content-Encoding {coding:.40} cannot be decoded (gzip and deflate can)")
            }
            None => format!("the body is {invalid}"),
        })
    }

    /// The string or number at a JSON pointer, or why there is none.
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

    /// As [`Response::reference`], with a warning in the log when there is none.
    pub(super) fn expected_reference(&self, pointer: &str) -> Option<String> {
        let warn = |cause: &String| {
            tracing::warn!(status = self.status, %cause, "the provider's reference cannot be read, and is recorded as null");
        };
        self.reference(pointer).inspect_err(warn).ok()
    }
}
