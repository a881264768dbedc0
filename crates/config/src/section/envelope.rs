//! Validates the names and the content type that messages carry, for all types of destination.

use consign_broker::envelope::{JSON, is_content_type};

use crate::checker::Checker;

/// Maximum length of an AMQP short string, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// Returns the destination's `content_type`, or the default.
pub fn read_content_type(checker: &mut Checker<'_>, key: &str, written: Option<String>) -> String {
    let content_type = written.unwrap_or_else(|| JSON.into());
    if !content_type.is_empty() && !is_content_type(&content_type) {
        let text = "invalid media type: use at most 255 printable ASCII characters, such as \"application/avro\", \
             or \"\" for no content type";
        checker.reject(&format!("{key}.content_type"), text);
    }
    content_type
}

/// Requires 1 to 255 bytes, which is AMQP's limit for names and routing keys.
pub fn check_short_string(checker: &mut Checker<'_>, key: &str, name: &str) {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        checker.reject(
            key,
            format!("names and keys must be 1 to {NAME_BYTES_MAX} bytes long, not {}", name.len()),
        );
    }
}
