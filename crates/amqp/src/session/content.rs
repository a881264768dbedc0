//! Assembles a message from its header and body frames.
//!
//! A message arrives as a method frame, such as `basic.deliver`, then one header frame with the body's size and the
//! properties, and then body frames until that size is reached. A channel has at most one [`Assembly`] at a time.

use bytes::{Buf, Bytes, BytesMut};

use crate::frame::Fatal;
use crate::method::{RawContent, ServerMethod};

/// Maximum size of a received body. It equals the highest default limit of any `RabbitMQ` version.
pub(crate) const BODY_MAX: u64 = 128 * 1024 * 1024;

/// Parts up to this size are copied, so that a small message does not keep a whole read buffer alive.
const COPY_LIMIT: usize = 16 * 1024;

/// Maximum memory reserved up front for a body, regardless of the size in its header.
const RESERVE_MAX: u64 = 1024 * 1024;

/// A message that is being received: its method has arrived, and its header and body frames follow.
#[derive(Debug)]
pub(crate) struct Assembly {
    method: ServerMethod,
    /// Whether to store the body. The body of a returned message is not needed.
    keep_body: bool,
    header: Option<ContentHeader>,
}

/// The content header, and the part of the body that has arrived.
#[derive(Debug)]
struct ContentHeader {
    properties: Bytes,
    size: u64,
    received: u64,
    body: BytesMut,
    /// The body, if it arrived in a single frame.
    whole: Bytes,
}

#[derive(Debug)]
pub(crate) enum AssemblyProgress {
    Incomplete(Assembly),
    Complete(ServerMethod, RawContent),
    /// The body exceeds `BODY_MAX`.
    TooLarge(u64),
}

impl Assembly {
    pub(crate) fn new(method: ServerMethod) -> Self {
        let keep_body = !matches!(method, ServerMethod::Return { .. });
        Self { method, keep_body, header: None }
    }

    pub(crate) fn on_header(mut self, payload: &Bytes) -> Result<AssemblyProgress, Fatal> {
        if self.header.is_some() {
            return Err(Fatal::unexpected("a second content header for one message"));
        }
        // The header has a class (2 bytes), a weight (2), the body size (8), and at least the property flags
        // (2).
        if payload.len() < 14 {
            return Err(Fatal::syntax("a content header ends too early"));
        }
        // Skip the class and weight fields.
        let size = (&payload[4..12]).get_u64();
        if self.keep_body && size > BODY_MAX {
            return Ok(AssemblyProgress::TooLarge(size));
        }
        let reserve = if self.keep_body { size.min(RESERVE_MAX) } else { 0 };
        self.header = Some(ContentHeader {
            properties: detach(&payload.slice(12..)),
            size,
            received: 0,
            body: BytesMut::with_capacity(usize::try_from(reserve).unwrap_or(0)),
            whole: Bytes::new(),
        });
        Ok(self.progress())
    }

    pub(crate) fn on_body(mut self, payload: &Bytes) -> Result<AssemblyProgress, Fatal> {
        let Some(header) = &mut self.header else {
            return Err(Fatal::unexpected("a body frame before its content header"));
        };
        let length = payload.len() as u64;
        if length > header.size - header.received {
            return Err(Fatal::frame("a body is longer than its header says"));
        }
        if self.keep_body {
            if header.received == 0 && length == header.size {
                header.body = BytesMut::new();
                header.whole = detach(payload);
            } else {
                header.body.extend_from_slice(payload);
            }
        }
        header.received += length;
        Ok(self.progress())
    }

    fn progress(self) -> AssemblyProgress {
        match self.header {
            Some(header) if header.received == header.size => {
                let body = if header.whole.is_empty() { header.body.freeze() } else { header.whole };
                AssemblyProgress::Complete(self.method, RawContent { properties: header.properties, body })
            }
            header => AssemblyProgress::Incomplete(Self { header, ..self }),
        }
    }
}

/// Copies small slices, so that they do not keep the read buffer alive.
fn detach(bytes: &Bytes) -> Bytes {
    if bytes.len() <= COPY_LIMIT { Bytes::copy_from_slice(bytes) } else { bytes.clone() }
}
