//! Checks the config reference page against the code.

use crate::broker::{embedded, http, kafka, rabbitmq, rocketmq};
use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use serde_json::Value;

use crate::{editor, json_schema, raw};

type Keys = BTreeMap<String, String>;

/// spring-projects/spring-modulith#818: documented defaults can drift from the code.
#[test]
fn the_reference_lists_every_key_with_the_default_that_the_code_has() {
    let documented = editor::reference();

    let mut destination = shown::<raw::RawDestination>();
    destination.extend(shown::<rabbitmq::keys::Keys>());
    destination.extend(shown::<rocketmq::keys::Keys>());
    destination.extend(shown::<embedded::keys::Keys>());
    let keys = |section: &str| -> Keys {
        let rows = documented[section].iter();
        let rows =
            rows.inspect(|(key, (_, meaning))| assert!(!meaning.is_empty(), "{key} has no description"));
        rows.map(|(key, (default, _))| ((*key).to_owned(), (*default).to_owned())).collect()
    };
    for (section, expected) in [
        ("[store]", shown::<raw::RawStore>()),
        ("[[outbox]]", optional("url", shown::<raw::RawOutbox>())),
        ("[outbox.append_only]", shown::<raw::RawAppendOnly>()),
        ("[inbox]", shown::<raw::RawInbox>()),
        ("[relay]", shown::<raw::RawRelay>()),
        ("[retry]", shown::<raw::RawRetry>()),
        ("[destination.NAME]", destination),
        ("[destination.NAME.retry]", shown::<raw::RawRetryPart>()),
        ("exchange", shown::<rabbitmq::keys::RawExchange>()),
        ("[[destination.NAME.queue]]", shown::<rabbitmq::keys::RawQueue>()),
        ("bindings", shown::<rabbitmq::keys::RawBindingTable>()),
        ("[[destination.NAME.topic]]", shown::<rocketmq::keys::RawTopic>()),
        ("[[destination.NAME.group]]", required(&["topic"], shown::<rocketmq::keys::RawGroup>())),
        ("type = \"kafka\"", shown::<kafka::keys::Keys>()),
        ("topic", shown::<kafka::keys::RawTopic>()),
        ("group", required(&["topic"], shown::<kafka::keys::RawGroup>())),
        ("debezium", required(&["key_converter", "value_converter"], shown::<kafka::keys::RawDebezium>())),
        ("type = \"http\"", required(&["duplicates"], shown::<http::keys::Keys>())),
        ("[[destination.NAME.answer]]", required(&["status", "outcome"], shown::<http::keys::RawAnswer>())),
        (
            "[destination.NAME.lookup]",
            required(&["found", "absent", "settled_seconds"], shown::<http::keys::RawLookup>()),
        ),
        ("[api]", shown::<raw::RawApi>()),
        ("[[route]]", shown::<raw::RawRoute>()),
        ("[[consumer]]", shown::<raw::RawConsumer>()),
        ("[[consumer.compare_history]]", required(&["version"], shown::<raw::RawHistory>())),
        ("[consumer.guard]", shown::<raw::RawGuard>()),
        ("dead_letter", shown::<raw::RawDeadLetter>()),
        ("bind.NAME", shown::<raw::RawBinding>()),
        ("[[consumer.statement]]", shown::<raw::RawStatement>()),
        ("[consumer.tombstone]", shown::<raw::RawTombstone>()),
        ("[transaction]", required(&["store"], shown::<raw::RawTransaction>())),
        ("[filter]", shown::<raw::RawFilter>()),
        ("[dashboard]", optional("url", shown::<raw::RawDashboard>())),
        ("proxy", required(&["from"], shown::<raw::RawProxy>())),
        ("[database.NAME]", optional("url", shown::<raw::RawDatabase>())),
        ("[reconcile]", shown::<raw::RawReconcile>()),
        ("[[reconcile.check]]", required(&["left", "right"], shown::<raw::RawCheck>())),
        ("left", shown::<raw::RawSide>()),
        ("token", required(&["file", "role"], shown::<raw::RawToken>())),
        ("[setup]", shown::<raw::RawSetup>()),
    ] {
        assert_eq!(keys(section), expected, "section {section}");
    }
    assert_eq!(documented.len(), 39, "the page has an unexpected section: {:?}", documented.keys());
}

#[test]
fn the_schema_accepts_the_examples_and_rejects_unknown_keys_and_wrong_types() {
    let schema = json_schema();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let fits = |text: &str| validator.is_valid(&toml::from_str(text).unwrap());
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let entries = |folder| std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let others = ["examples/python/quickstart", "packaging"].map(|folder| root.join(folder));
    let files = entries(root.join("examples")).chain(others).flat_map(entries);
    let files = files.filter(|file| file.extension().is_some_and(|it| it == "toml"));
    let texts = files.map(|file| std::fs::read_to_string(file).unwrap());
    let configs: Vec<String> = texts.filter(|text| text.contains("\n[destination.")).collect();

    assert!(configs.len() >= 7);
    for text in &configs {
        assert!(fits(text), "{text}");
    }
    for (right, wrong) in [
        ("[store]", "[stor]"),
        ("relay.window = 1", "relay.window = -1"),
        ("consumer = [{ bind.a.type = 'json' }]", "consumer = [{ bind.a.kind = 'json' }]"),
        ("consumer = [{ external = true }]", "consumer = [{ external = 'yes' }]"),
        ("consumer = [{ push_to = 'a' }]", "consumer = [{ push_to = true }]"),
        ("consumer = [{ compare.a = 'b' }]", "consumer = [{ compare = 'b' }]"),
        ("destination.a = { type = 'http', auth = '' }", "destination.a = { type = 'rabbitmq', auth = '' }"),
        ("destination.a.queue = [{ bindings = [{}] }]", "destination.a.queue = [{ bindings = [{ a = 1 }] }]"),
    ] {
        assert!(fits(right) && !fits(wrong), "{wrong}");
    }
    let mode = &schema["properties"]["relay"]["properties"]["mode"];
    assert_eq!(mode["anyOf"][0]["enum"], serde_json::json!(["competing", "exclusive", "ordered"]));
    assert!(mode["default"] == "competing" && mode["description"].is_string());
}

/// Formats defaults as on the page. The raw structs do not show which keys are required, so `default_text`
/// lists them.
fn shown<T: Default + Serialize>() -> Keys {
    let defaults = serde_json::to_value(T::default()).unwrap();
    defaults.as_object().unwrap().iter().map(|(key, value)| (key.clone(), default_text(key, value))).collect()
}

/// Marks keys as required in this section only.
fn required(names: &[&str], mut keys: Keys) -> Keys {
    keys.extend(names.iter().map(|name| ((*name).to_owned(), "required".to_owned())));
    keys
}

/// Marks a normally required key as optional in this section.
fn optional(key: &str, mut keys: Keys) -> Keys {
    keys.insert(key.to_owned(), "none".to_owned());
    keys
}

fn default_text(key: &str, value: &Value) -> String {
    const REQUIRED: [&str; 17] = [
        "rule",
        "aggregate",
        "url",
        "type",
        "path",
        "name",
        "event_type",
        "destination",
        "source",
        "queue",
        "group",
        "key",
        "compare",
        "fingerprint",
        "pointer",
        "header",
        "sql",
    ];
    match value {
        Value::Null if REQUIRED.contains(&key) => "required".into(),
        Value::Null => "none".into(),
        Value::Array(items) if items.is_empty() => "[]".into(),
        Value::Object(entries) if entries.is_empty() => "{}".into(),
        Value::String(text) if key == "expect_rows" => text.clone(),
        other => other.to_string(),
    }
}
