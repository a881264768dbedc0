//! Validates the names and the content type that messages carry, for all types of destination.

use crate::checker::Checker;

/// Maximum length of an AMQP short string, in bytes.
const NAME_BYTES_MAX: usize = 255;

pub fn check_content_type(checker: &mut Checker<'_>, key: &str, content_type: Option<&str>) {
    if content_type.is_some_and(|text| !text.is_empty() && !consign_broker::envelope::is_content_type(text)) {
        let text = "invalid media type: use at most 255 printable ASCII characters, such as \"application/avro\", \
             or \"\" for no content type";
        checker.reject(&format!("{key}.content_type"), text);
    }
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
