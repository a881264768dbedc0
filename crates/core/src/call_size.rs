//! consign's own limits on the size of an HTTP call. No retry and no other event can change whether an event fits them.

use crate::event::Event;
use crate::forwarded::forwarded_json;
use crate::lease::PublishAttempt;

/// The largest body of a request.
pub const BODY_BYTES_MAX: usize = 1 << 20;

/// Fails with the reason if a request's body is too large.
pub fn check_body(bytes: usize) -> Result<(), String> {
    if bytes > BODY_BYTES_MAX {
        return Err(format!(
            "the request body has {bytes} bytes, but the limit is {BODY_BYTES_MAX}: store the content \
             elsewhere and send a reference"
        ));
    }
    Ok(())
}

/// Fails with the reason if the event's payload is too large, or the headers that a push passes on.
pub(crate) fn check_event(event: &Event, is_push: bool) -> Result<(), String> {
    check_body(event.payload.as_deref().map_or(0, <[u8]>::len))?;
    if is_push {
        forwarded_json(&event.headers, PublishAttempt::default())?;
    }
    Ok(())
}
