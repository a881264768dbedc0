//! Reads the messages of the poller that consign replaces, for `consign preview --compare`.
//!
//! They come from a Kafka topic, or from a file. The form of a file is recognised by its JSON fields:
//!
//! | Fields | Saved by |
//! |---|---|
//! | `Body`, `MessageId` | `aws sqs receive-message` |
//! | `payload`, `payload_encoding` | RabbitMQ's management API |
//! | `payload`, `partition`, `offset` | `kcat -J` |
//! | `body`, and otherwise only `ADDRESS_KEYS` and `CONTENT_KEYS` | the user, by hand |
//!
//! Any other file is taken as the body of one message.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use consign_broker::rocketmq::property::ROCKETMQ_PROPERTIES;
use consign_core::delivery::Message;
use consign_core::json::{Json, unmarked};

use super::bounded::{self, VALUES_MAX};

const FILE_BYTES_MAX: u64 = 16 << 20;
const MESSAGES_MAX: usize = 100;
const HEADERS_MAX: usize = 1000;
const ADDRESS_KEYS: [&str; 4] = ["topic", "queue", "exchange", "routing_key"];
const CONTENT_KEYS: [&str; 4] = ["body", "key", "headers", "properties"];
/// The properties that RocketMQ's clients and brokers add by themselves.
const ADDED_BY_ROCKETMQ: &str = "UNIQ_KEY WAIT CLUSTER MIN_OFFSET MAX_OFFSET CONSUME_START_TIME MSG_REGION TRACE_ON \
                                 REAL_TOPIC REAL_QID TIMER_OUT_MS TIMER_ENQUEUE_MS TIMER_DEQUEUE_MS";

const BODY_ONLY: &str = "the file was read as a body alone, so the destination, key, headers and properties were not \
                         compared; `consign help preview` lists the forms that have them, which must be in UTF-8";
const OTHER_DEDUPLICATION_ID: &str = "consign sends its own deduplication id, so the FIFO queue keeps both messages \
                                      if the poller sends an event too: stop the poller first";

/// A message of the old poller. What its source does not show is not compared.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Recorded {
    /// Where the message was sent, as pairs such as `("topic", "orders")`.
    pub address: Vec<(&'static str, String)>,
    /// `Json::Null` means that the message had no key.
    pub key: Option<Json>,
    pub headers: Vec<(String, Json)>,
    pub properties: Vec<(String, Json)>,
    pub partition: Option<String>,
    pub body: Option<Vec<u8>>,
    pub warning: Option<&'static str>,
    /// Whether consign has read the message from Kafka, and not from a file.
    pub is_from_topic: bool,
}

pub fn read_file(path: &Path) -> anyhow::Result<Vec<Recorded>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= FILE_BYTES_MAX, "the file is larger than 16 MiB: save a smaller message");
    parse(bytes)
}

fn parse(bytes: Vec<u8>) -> anyhow::Result<Vec<Recorded>> {
    ensure!(
        !matches!(bytes.trim_ascii(), b"" | b"[]"),
        "the file has no message: save one while the queue has some"
    );
    ensure!(
        !bounded::has_too_many_values(&bytes),
        "the file has more than {VALUES_MAX} JSON values: save a smaller message"
    );
    let documents = read_documents(&bytes)?;
    match documents.iter().map(Recorded::from_json).collect::<anyhow::Result<Option<Vec<_>>>>()? {
        Some(all) if all.len() > MESSAGES_MAX => {
            bail!("the file has more than {MESSAGES_MAX} messages: keep fewer")
        }
        Some(all) if !all.is_empty() => Ok(all),
        _ => Ok(vec![Recorded { body: Some(bytes), warning: Some(BODY_ONLY), ..Recorded::default() }]),
    }
}

/// Reads one JSON value, a list of them, or one object on each line. Returns none for text in another format.
fn read_documents(bytes: &[u8]) -> anyhow::Result<Vec<Json>> {
    const FIX: &str =
        r#"correct the file; if the poller sent this very text, save it as a string: {"body": "…"}"#;

    let error = match Json::parse(bytes) {
        Ok(json) => {
            return Ok(match json.pointer("/Messages").unwrap_or(&json) {
                Json::Array(items) => items.clone(),
                _ => vec![json],
            });
        }
        Err(error) => error,
    };

    // The file is not one JSON value. If it starts like an object or a list of objects, it has either one object on
    // each line, or a syntax error to report. Any other text is a plain body.
    let start = unmarked(bytes).iter().filter(|byte| !byte.is_ascii_whitespace() && **byte != b'[');
    if !start.take(2).eq(b"{\"") {
        return Ok(Vec::new());
    }

    let is_line_end = |byte: &u8| *byte == b'\n';
    let lines = bytes.split(is_line_end).enumerate().filter(|(_, line)| !line.trim_ascii().is_empty());
    let mut documents = Vec::new();
    for (index, line) in lines.take(MESSAGES_MAX + 1) {
        match Json::parse(line) {
            Ok(json) => documents.push(json),
            Err(_) if documents.is_empty() => {
                let number = bytes.get(..error.at).unwrap_or(bytes).split(is_line_end).count();
                bail!("line {number} is not valid JSON ({}): {FIX}", error.problem);
            }
            Err(error) => bail!("line {} is not valid JSON ({}): {FIX}", index + 1, error.problem),
        }
    }
    Ok(documents)
}

/// Returns a string as it is, any other value as JSON, and `None` for null.
pub fn text(value: &Json) -> Option<String> {
    match value {
        Json::Null => None,
        Json::Text(text) => Some(text.clone()),
        other => Some(other.canonical()),
    }
}

fn text_at(json: &Json, pointer: &str) -> Option<String> {
    text(json.pointer(pointer)?)
}

/// Reads an object, or kcat's list in which names and values alternate.
fn entries_at(json: &Json, pointer: &str) -> anyhow::Result<Vec<(String, Json)>> {
    let pair = |pair: &[Json]| match pair {
        [Json::Text(name), value] => Some((name.clone(), value.clone())),
        _ => None,
    };
    let entries = match json.pointer(pointer) {
        None | Some(Json::Null) => Some(Vec::new()),
        Some(Json::Object(entries)) => Some(entries.clone()),
        Some(Json::Array(items)) => items.chunks(2).map(pair).collect(),
        Some(_) => None,
    };
    let entries: Vec<_> =
        entries.with_context(|| format!("{pointer} must be an object of names and values"))?;
    ensure!(
        entries.len() <= HEADERS_MAX,
        "{pointer} has more than {HEADERS_MAX} entries: keep those that consumers read"
    );
    Ok(entries)
}

/// RocketMQ's tools print all properties in one map. If this is such a map, leaves only the tag and the keys in it, and
/// returns the poller's other properties, which consign calls headers.
fn take_rocketmq_user_properties(properties: &mut Vec<(String, Json)>) -> Vec<(String, Json)> {
    let is_added = |name: &str| ADDED_BY_ROCKETMQ.split(' ').any(|added| added == name);
    let is_tag_or_keys = |name: &str| ROCKETMQ_PROPERTIES.contains(&name);
    for (name, _) in properties.iter_mut() {
        match name.as_str() {
            "TAGS" => *name = "tag".into(),
            "KEYS" => *name = "keys".into(),
            _ => {}
        }
    }
    if !properties.iter().any(|(name, _)| is_added(name) || is_tag_or_keys(name)) {
        return Vec::new();
    }
    properties.retain(|(name, _)| !is_added(name));
    properties.extract_if(.., |(name, _)| !is_tag_or_keys(name)).collect()
}

impl Recorded {
    /// Returns `None` for a Kafka record that consign wrote.
    pub fn from_record(record: Message) -> Option<Self> {
        if record.last_header("ce_source").is_some_and(|source| source.starts_with("consign/")) {
            return None;
        }
        let key = record.key().map_or(Json::Null, |key| Json::Text(key.into()));
        let body = (!record.is_tombstone()).then(|| record.body.to_vec());
        let partition = record.position().map(|position| position.partition.to_string());
        let headers = record.headers.into_iter().filter(|(name, _)| !name.starts_with("consign-"));
        let headers = headers.map(|(name, value)| (name, Json::Text(value))).collect();
        Some(Self {
            address: vec![("topic", record.source)],
            key: Some(key),
            partition,
            headers,
            body,
            is_from_topic: true,
            ..Self::default()
        })
    }

    /// Returns `None` if the value does not describe a message, and so must be a body.
    fn from_json(json: &Json) -> anyhow::Result<Option<Self>> {
        let Json::Object(fields) = json else { return Ok(None) };
        let has = |names: &[&str]| names.iter().all(|name| fields.iter().any(|(own, _)| own == name));
        let is_known = |name: &str| ADDRESS_KEYS.contains(&name) || CONTENT_KEYS.contains(&name);
        let body = if has(&["Body", "MessageId"]) {
            return Self::from_sqs(json).map(Some);
        } else if has(&["payload", "payload_encoding"]) || has(&["payload", "partition", "offset"]) {
            "/payload"
        } else if has(&["body"]) && fields.iter().all(|(name, _)| is_known(name)) {
            "/body"
        } else {
            return Ok(None);
        };

        let mut body = text_at(json, body).map(String::into_bytes);
        if text_at(json, "/payload_encoding").as_deref() == Some("base64") {
            let mut encoded = body.unwrap_or_default();
            encoded.retain(|byte| !byte.is_ascii_whitespace());
            body = Some(BASE64_STANDARD.decode(encoded).context("the payload is not valid Base64")?);
        }

        let mut properties = entries_at(json, "/properties")?;
        properties.retain(|(name, _)| name != "headers");
        let user_properties = take_rocketmq_user_properties(&mut properties);
        let address =
            ADDRESS_KEYS.into_iter().filter_map(|key| Some((key, text_at(json, &format!("/{key}"))?)));

        Ok(Some(Self {
            address: address.collect(),
            key: json.pointer("/key").cloned(),
            headers: [
                entries_at(json, "/headers")?,
                entries_at(json, "/properties/headers")?,
                user_properties,
            ]
            .concat(),
            properties,
            body,
            partition: text_at(json, "/partition"),
            ..Self::default()
        }))
    }

    /// Reads an SQS message, or the SNS notification in its body.
    fn from_sqs(json: &Json) -> anyhow::Result<Self> {
        let body = text_at(json, "/Body").unwrap_or_default();
        let notification = bounded::parse(body.as_bytes()).filter(|it| it.pointer("/TopicArn").is_some());
        let message = notification.as_ref().unwrap_or(json);
        let topic = text_at(message, "/TopicArn").and_then(|arn| Some(arn.rsplit_once(':')?.1.to_owned()));
        let mut headers = entries_at(message, "/MessageAttributes")?;
        for (_, attribute) in &mut headers {
            let value = attribute.pointer("/StringValue").or(attribute.pointer("/Value"));
            let kind = text_at(attribute, "/DataType").or(text_at(attribute, "/Type"));
            // Filter policies tell a number from its text, so any other type stays an object, which no text equals.
            *attribute =
                value.filter(|_| kind.is_none_or(|kind| kind == "String")).unwrap_or(attribute).clone();
        }
        // SQS does not return a message's delay, so the user adds it here.
        let mut properties = entries_at(json, "/properties")?;
        properties.extend(message.pointer("/Subject").map(|text| ("Subject".into(), text.clone())));
        Ok(Self {
            address: Vec::from_iter(topic.map(|name| ("topic", name))),
            key: json.pointer("/Attributes/MessageGroupId").cloned(),
            headers,
            properties,
            partition: None,
            body: Some(text_at(message, "/Message").unwrap_or(body).into()),
            warning: json.pointer("/Attributes/MessageDeduplicationId").map(|_| OTHER_DEDUPLICATION_ID),
            is_from_topic: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_properties_that_mqadmin_prints_become_a_tag_keys_and_headers() {
        let file =
            r#"{"body": 1, "properties": {"CLUSTER": "a", "KEYS": "7", "TAGS": "Paid", "messageId": "m"}}"#;
        let entry = |name: &str, value: &str| (name.to_owned(), Json::Text(value.into()));

        let old = parse(file.into()).unwrap().remove(0);

        assert_eq!(old.properties, [entry("keys", "7"), entry("tag", "Paid")]);
        assert_eq!(old.headers, [entry("messageId", "m")]);
    }

    #[test]
    fn each_tools_output_gives_the_same_body_and_header() {
        for file in [
            "\u{feff}{\"body\": [1],\r\n\"headers\": {\"a\": \"b\"}}\r\n",
            r#"[{"payload": "WzFd", "payload_encoding": "base64", "properties": {"headers": {"a": "b"}}}]"#,
            &"{\"partition\": 0, \"offset\": 4, \"headers\": [\"a\", \"b\"], \"payload\": \"[1]\"}\n"
                .repeat(2),
            r#"{"Messages": [{"MessageId": "m", "Body": "[1]", "MessageAttributes": {"a": {"StringValue": "b"}}}]}"#,
            r#"{"MessageId": "m",
                "Body": "{\"TopicArn\": \"x:t\", \"Message\": \"[1]\", \"MessageAttributes\": {\"a\": {\"Value\": \"b\"}}}"}"#,
        ] {
            let message = parse(file.into()).unwrap().remove(0);

            assert_eq!(message.body.unwrap(), b"[1]", "{file}");
            assert_eq!(message.headers, [("a".to_owned(), Json::Text("b".into()))], "{file}");
        }
    }

    #[test]
    fn any_other_content_is_a_body_with_a_warning() {
        for file in
            [r#"{"body": "Hello", "subject": "Hi"}"#, r#"{"payload": 1}"#, "[[42], {}]", "<a/>", "{a=1}"]
        {
            let wanted =
                Recorded { body: Some(file.into()), warning: Some(BODY_ONLY), ..Recorded::default() };

            assert_eq!(parse(file.into()).unwrap(), [wanted]);
        }
    }

    #[test]
    fn a_file_that_would_be_misread_is_rejected() {
        for file in [&b"\n"[..], b"[]", br#"{"body": 1, "headers": "a=b"}"#] {
            assert!(parse(file.into()).is_err(), "{file:?}");
        }
    }

    #[test]
    fn a_syntax_error_or_an_exceeded_limit_is_named() {
        let headers = vec![r#""a", "b""#; HEADERS_MAX + 1].join(",");
        for (file, expected) in [
            ("{\n\"body\": 1,\n}".to_owned(), "line 3 is not valid JSON (expected a key)"),
            ("{\"body\": 1}\n{\"body\" 2}".to_owned(), "line 2 is not valid JSON (expected a colon)"),
            (format!("[{}0]", "0,".repeat(VALUES_MAX)), "more than 500000 JSON values"),
            (format!(r#"{{"body": 1, "headers": [{headers}]}}"#), "/headers has more than 1000 entries"),
        ] {
            let error = parse(file.into()).unwrap_err().to_string();

            assert!(error.contains(expected), "{error}");
        }
    }
}
