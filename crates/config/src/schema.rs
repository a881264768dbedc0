//! Validates payloads against a JSON Schema before they are processed.
//!
//! The JSON library is built with arbitrary precision, so ids above 2^53 and long fractions are compared
//! exactly.
//!
//! [`Validated`] is the form in which a configured consumer runs: it checks each message's size and `schema`, and
//! then lets the [`DeclaredConsumer`] derive the business key and the change.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::Arc;

use consign::consumer::Interpret;
use consign_core::declared::{DeclaredChange, DeclaredConsumer, PUSHED_HEADER};
use consign_core::delivery::Message;
use consign_core::json::{Json, unmarked};
use consign_core::operation::Operation;
use consign_core::ports::InboxTransaction;
use jsonschema::Validator;
use jsonschema::error::ValidationErrorKind;
use serde_json::Value;

/// A compiled JSON Schema.
#[derive(Debug)]
pub struct PayloadSchema {
    validator: Validator,
    /// The property names in the schema. Errors show no other names from a payload.
    names: BTreeSet<String>,
}

/// A configured consumer that rejects payloads which do not match its schema.
#[derive(Clone, Debug)]
pub struct Validated {
    pub consumer: Arc<DeclaredConsumer>,
    /// `None` accepts every payload.
    pub schema: Option<Arc<PayloadSchema>>,
    /// Larger payloads are rejected before parsing, because parsed JSON takes many times the memory.
    pub bytes_max: Option<usize>,
}

impl PayloadSchema {
    /// Compiles a schema, using the draft in `$schema` or else 2020-12. The `format` keyword is enforced.
    /// References to other documents are errors, because nothing is fetched.
    pub fn parse(text: &str) -> Result<Self, String> {
        let schema: Value =
            serde_json::from_str(text).map_err(|error| format!("is not valid JSON: {error}"))?;
        let validator =
            jsonschema::options().should_validate_formats(true).build(&schema).map_err(|error| {
                format!("is not a valid JSON Schema: {error} (at {:?})", error.schema_path().as_str())
            })?;
        let mut names = BTreeSet::new();
        collect_names(&schema, &mut names);
        Ok(Self { validator, names })
    }

    /// Validates a payload. The error gives the location and keyword of the first rule that failed. It
    /// reveals only array indexes and property names that also appear in the schema.
    pub fn check(&self, body: &[u8]) -> Result<(), String> {
        let payload: Value =
            serde_json::from_slice(unmarked(body)).map_err(|error| match Json::parse(body) {
                Err(invalid) => format!("the payload is {invalid}"),
                Ok(_) => {
                    format!("the payload is not JSON, at line {} column {}", error.line(), error.column())
                }
            })?;
        let Err(error) = self.validator.validate(&payload) else { return Ok(()) };

        let place = match self.mask_unknown_names(error.instance_path().as_str()) {
            root if root.is_empty() => "the payload".to_owned(),
            pointer => format!("payload field {pointer}"),
        };
        let keyword = error.kind().keyword();
        let rule = error.schema_path().as_str();
        let mut text = format!("{place} does not fit the schema: {keyword} failed, rule {rule:?}");

        if let ValidationErrorKind::Required { property } = error.kind() {
            // The name comes from the schema.
            let _ = write!(text, ", {property} is missing");
        }
        if let ValidationErrorKind::Type { .. } = error.kind()
            && let Ok(json) = Json::parse(body)
            && let Some(found) = json.pointer(error.instance_path().as_str())
        {
            let _ = write!(text, ", it is {}", found.kind());
        }
        Err(text)
    }

    /// Replaces each name in a JSON pointer that does not appear in the schema with `*`.
    fn mask_unknown_names(&self, pointer: &str) -> String {
        /// A longer number is probably an id that is used as a key, and not an array index.
        const INDEX_DIGITS_MAX: usize = 5;
        let known = |token: &str| {
            let name = token.replace("~1", "/").replace("~0", "~");
            token.bytes().all(|byte| byte.is_ascii_digit()) && token.len() <= INDEX_DIGITS_MAX
                || self.names.contains(&name)
        };
        let tokens = pointer.split('/').skip(1).map(|token| if known(token) { token } else { "*" });
        tokens.fold(String::new(), |shown, token| shown + "/" + token)
    }
}

fn collect_names(schema: &Value, names: &mut BTreeSet<String>) {
    match schema {
        Value::Object(entries) => {
            for (name, inner) in entries {
                names.insert(name.clone());
                collect_names(inner, names);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect_names(item, names)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

impl Validated {
    /// Checks a message's size and schema, then decodes it. An error is permanent, so retrying cannot help.
    pub fn operation(&self, message: &Message) -> Result<(Operation, DeclaredChange), String> {
        if message.headers.iter().any(|(name, _)| name == PUSHED_HEADER) {
            return Err(
                "this is the copy of a message that push_to stored for an HTTP destination, and a relay \
                 published it to the broker: give all relays of that outbox the same columns and destinations"
                    .into(),
            );
        }
        let bytes = message.body.len();
        if let Some(bytes_max) = self.bytes_max.filter(|bytes_max| bytes > *bytes_max) {
            return Err(format!(
                "the payload has {bytes} bytes, which exceeds message_bytes_max ({bytes_max})"
            ));
        }
        if let Some(schema) = self.schema.as_ref().filter(|_| !self.consumer.handles_as_tombstone(message)) {
            schema.check(&self.consumer.decode(message).map_err(|refusal| refusal.to_string())?.body)?;
        }
        self.consumer.operation(message).map_err(|rejection| rejection.to_string())
    }
}

impl<Tx: InboxTransaction> Interpret<Tx> for Validated {
    type Handler = DeclaredChange;

    fn name(&self) -> &str {
        self.consumer.name()
    }

    fn interpret(&self, message: &Message) -> Result<(Operation, DeclaredChange), String> {
        let interpreted = self.operation(message);
        interpreted
            .inspect(|(_, change)| consign::consumer::warn_if_unordered(&self.consumer, message, change))
    }

    fn keys_by_position(&self, message: &Message) -> bool {
        self.consumer.keys_by_position(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(schema: &str, payload: &str) -> Option<String> {
        PayloadSchema::parse(schema).unwrap().check(payload.as_bytes()).err()
    }

    const PAID: &str = r#"{
        "type": "object",
        "required": ["orderId", "amount"],
        "properties": {
            "orderId": { "type": "integer", "minimum": 1 },
            "amount": { "type": "number", "multipleOf": 0.01, "maximum": 9007199254740993 },
            "paidAt": { "type": "string", "format": "date-time" },
            "lines": { "type": "array", "items": { "type": "object", "properties": { "sku": { "type": "string" } } } },
            "notes": { "type": "object", "additionalProperties": { "type": "string" } }
        }
    }"#;

    #[test]
    fn a_matching_payload_is_accepted() {
        let whole = r#"{"orderId":1,"amount":10.50,"paidAt":"2026-01-31T23:59:59Z","lines":[{"sku":"a"}]}"#;

        assert_eq!(rejection(PAID, whole), None);
        assert_eq!(rejection(PAID, &format!("\u{feff}{whole}")), None, "a byte-order mark changes nothing");
    }

    #[test]
    fn the_place_and_the_keyword_that_failed_are_named() {
        for (payload, text) in [
            (
                r#"{"orderId":"1","amount":1}"#,
                "payload field /orderId does not fit the schema: type failed, rule \"/properties/orderId/type\", it is a string",
            ),
            (
                r#"{"orderId":1}"#,
                "the payload does not fit the schema: required failed, rule \"/required\", \"amount\" is missing",
            ),
            (
                r#"{"orderId":1,"amount":1,"lines":[{"sku":"a"},{"sku":2}]}"#,
                "payload field /lines/1/sku does not fit the schema: type failed, rule \"/properties/lines/items/properties/sku/type\", it is a whole number",
            ),
            (
                r#"{"orderId":1,"amount":1,"paidAt":"yesterday"}"#,
                "payload field /paidAt does not fit the schema: format failed, rule \"/properties/paidAt/format\"",
            ),
            (
                r#""{\"orderId\":1}""#,
                "the payload does not fit the schema: type failed, rule \"/type\", it is JSON inside a string",
            ),
            ("oops", "the payload is not valid JSON at byte 0: unexpected character"),
        ] {
            assert_eq!(rejection(PAID, payload).as_deref(), Some(text));
        }
    }

    /// Payloads may hold sensitive data, so errors show neither values nor names that are not in the schema.
    #[test]
    fn nothing_of_the_payload_is_shown() {
        let closed = PAID.replacen(
            "\"type\": \"object\",",
            "\"type\": \"object\", \"additionalProperties\": false,",
            1,
        );
        for (schema, payload) in [
            (PAID, r#"{"orderId":1,"amount":"s3cr3t"}"#),
            (PAID, r#"{"orderId":1,"amount":1,"notes":{"s3cr3t":1}}"#),
            (PAID, r#"{"orderId":1,"amount":1,"paidAt":"s3cr3t"}"#),
            (&closed, r#"{"orderId":1,"amount":1,"s3cr3t":1}"#),
            (PAID, r#"{"orderId":1,"amount":1,"s3cr3t"#),
            (r#"{"enum":["a"]}"#, r#""s3cr3t""#),
            (r#"{"propertyNames":{"maxLength":1}}"#, r#"{"s3cr3t":1}"#),
        ] {
            let text = rejection(schema, payload).unwrap();

            assert!(!text.contains("s3cr3t"), "{text}");
        }
        let hidden = rejection(PAID, r#"{"orderId":1,"amount":1,"notes":{"4111 1111":1}}"#).unwrap();
        assert!(hidden.starts_with("payload field /notes/* does not fit"), "{hidden}");
    }

    /// serde-rs/json#1170: numbers must not be rounded before validation.
    #[test]
    fn numbers_are_compared_exactly() {
        for (schema, payload, fits) in [
            (r#"{"maximum":9007199254740992}"#, "9007199254740993", false),
            (r#"{"const":9007199254740993}"#, "9007199254740992", false),
            (r#"{"const":9007199254740993}"#, "9007199254740993.0", true),
            (r#"{"minimum":18446744073709551616}"#, "18446744073709551615", false),
            (r#"{"minimum":18446744073709551616}"#, "18446744073709551617", true),
            (r#"{"enum":[0.1]}"#, "0.10000000000000000555", false),
            (r#"{"enum":[0.1]}"#, "0.100", true),
            (r#"{"multipleOf":0.01}"#, "1234567890123456789.01", true),
            (r#"{"multipleOf":0.01}"#, "1234567890123456789.011", false),
            (r#"{"multipleOf":0.01}"#, "19.99", true),
            (r#"{"type":"integer"}"#, "1e2", true),
            (r#"{"type":"integer"}"#, "123456789012345678901234567890.5", false),
            (r#"{"type":"integer"}"#, "1e400", true),
            (r#"{"uniqueItems":true}"#, "[9007199254740992,9007199254740993]", true),
            (r#"{"uniqueItems":true}"#, "[1,1.0]", false),
        ] {
            assert_eq!(rejection(schema, payload).is_none(), fits, "{payload} under {schema}");
        }
    }

    /// A few bytes can encode a number with a billion digits.
    #[test]
    fn huge_exponents_and_deep_nesting_cost_nothing() {
        for schema in
            [r#"{"type":"integer"}"#, r#"{"multipleOf":0.01}"#, r#"{"minimum":1}"#, r#"{"const":1}"#]
        {
            let _ = rejection(schema, "1e999999999");
            let _ = rejection(schema, "1e-999999999");
        }
        let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        assert!(rejection("true", &deep).is_some());
    }

    #[test]
    fn invalid_schemas_are_rejected() {
        for (schema, problem) in [
            ("{", "is not valid JSON: "),
            (r#"{"type":"intger"}"#, "is not a valid JSON Schema: "),
            (r#"{"pattern":"("}"#, "is not a valid JSON Schema: "),
            (r#"{"$ref":"https://schemas.example/order.json"}"#, "is not a valid JSON Schema: "),
            (r#"{"$ref":"other.json"}"#, "is not a valid JSON Schema: "),
            (r##"{"$ref":"#/definitions/nowhere"}"##, "is not a valid JSON Schema: "),
        ] {
            let error = PayloadSchema::parse(schema).unwrap_err();

            assert!(error.starts_with(problem), "{error}");
        }
    }
}
