//! Encodes and decodes commands of *remoting*, the classic TCP protocol of RocketMQ's name servers and brokers.
//! The admin client and the classic publisher both use it.
//!
//! A frame consists of the length of the rest (4 bytes), the serialization type (1 byte, 0 for JSON), the
//! header length (3 bytes), the header and the body. A response repeats its request's id (`opaque`).

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::credentials::Credentials;
use crate::signature::hmac_sha1;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

/// Maximum frame size. A query response holds up to 32 messages of 4 MiB.
pub(super) const FRAME_BYTES_MAX: usize = 160 * 1024 * 1024;

/// The protocol version of release 5.3.0. Since 4.9.4, all fields are signed and routes use standard JSON.
const VERSION: i32 = 473;

const RESPONSE_FLAG: i32 = 1;

/// A request or a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemotingCommand {
    /// The request code, or the response code (0 for success).
    pub code: i32,
    /// The request id.
    pub opaque: i32,
    /// Bit 0 marks a response.
    pub flag: i32,
    /// The server's explanation of an error.
    pub remark: Option<String>,
    /// The command-specific header fields.
    pub fields: BTreeMap<String, String>,
    pub body: Bytes,
}

/// A header field value. All of them are strings on the wire.
pub(crate) struct HeaderField(String);

impl From<&str> for HeaderField {
    fn from(value: &str) -> Self {
        Self(value.to_owned())
    }
}

impl From<String> for HeaderField {
    fn from(value: String) -> Self {
        Self(value)
    }
}

impl From<u64> for HeaderField {
    fn from(value: u64) -> Self {
        Self(value.to_string())
    }
}

impl From<u32> for HeaderField {
    fn from(value: u32) -> Self {
        Self(value.to_string())
    }
}

impl From<bool> for HeaderField {
    fn from(value: bool) -> Self {
        Self(value.to_string())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RemotingHeader {
    code: i32,
    #[serde(default)]
    flag: i32,
    #[serde(default)]
    language: Option<String>,
    opaque: i32,
    #[serde(default)]
    version: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remark: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ext_fields: Option<BTreeMap<String, String>>,
}

impl RemotingCommand {
    pub fn request(code: i32) -> Self {
        Self { code, opaque: 1, flag: 0, remark: None, fields: BTreeMap::new(), body: Bytes::new() }
    }

    pub fn with(mut self, name: &str, value: impl Into<HeaderField>) -> Self {
        self.fields.insert(name.to_owned(), value.into().0);
        self
    }

    pub fn with_body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Signs the request. The signature covers all field values, ordered by field name, and the body.
    pub fn signed(self, credentials: &Credentials) -> Self {
        let mut signed = self.with("AccessKey", credentials.access_key.as_str());
        let mut content: Vec<u8> = signed.fields.values().flat_map(|value| value.bytes()).collect();
        content.extend_from_slice(&signed.body);
        let signature = BASE64.encode(hmac_sha1(credentials.secret_key.current().as_bytes(), &content));
        signed.fields.insert("Signature".to_owned(), signature);
        signed
    }

    /// Returns whether this is the response to the request with id `opaque`.
    pub fn answers(&self, opaque: i32) -> bool {
        self.is_response() && self.opaque == opaque
    }

    pub fn is_response(&self) -> bool {
        self.flag & RESPONSE_FLAG != 0
    }

    /// Returns the first line of the remark. Stack traces and links follow it.
    pub fn summary(&self) -> &str {
        self.remark.as_deref().and_then(|remark| remark.lines().next()).unwrap_or_default().trim()
    }

    pub fn encode(&self) -> Bytes {
        let header = RemotingHeader {
            code: self.code,
            flag: self.flag,
            // Early releases of 4.9 do not know "RUST".
            language: Some("OTHER".to_owned()),
            opaque: self.opaque,
            version: VERSION,
            remark: self.remark.clone(),
            ext_fields: Some(self.fields.clone()),
        };
        let header = serde_json::to_vec(&header).expect("numbers and strings serialize to JSON");
        let length = |bytes: usize| u32::try_from(bytes).expect("requests are far smaller than 4 GiB");
        let mut frame = BytesMut::with_capacity(8 + header.len() + self.body.len());
        frame.put_u32(length(4 + header.len() + self.body.len()));
        // The high byte is the serialization type, 0 for JSON.
        frame.put_u32(length(header.len()));
        frame.extend_from_slice(&header);
        frame.extend_from_slice(&self.body);
        frame.freeze()
    }

    /// Decodes a frame whose length prefix has been removed.
    pub fn decode(frame: &Bytes) -> Result<Self, String> {
        let Some(start) = frame.first_chunk::<4>() else {
            return Err(format!("the frame is too short for a header (length {})", frame.len()));
        };
        let [serialization, length @ ..] = *start;
        if serialization != 0 {
            return Err(format!("unsupported header serialization type {serialization}, expected 0 (JSON)"));
        }
        let length = usize::from(length[0]) << 16 | usize::from(length[1]) << 8 | usize::from(length[2]);
        let rest = frame.slice(4..);
        if rest.len() < length {
            return Err(format!("the header length {length} exceeds the frame length {}", frame.len()));
        }
        let header: RemotingHeader =
            serde_json::from_slice(&rest[..length]).map_err(|error| format!("header: {error}"))?;
        Ok(Self {
            code: header.code,
            opaque: header.opaque,
            flag: header.flag,
            remark: header.remark,
            fields: header.ext_fields.unwrap_or_default(),
            body: rest.slice(length..),
        })
    }
}
