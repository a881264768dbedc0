//! Checks the config reference page against the code.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::raw;
use crate::shape::defaults;

type Keys = BTreeMap<String, String>;

/// spring-projects/spring-modulith#818: documented defaults can drift from the code.
#[test]
fn the_reference_lists_every_key_with_the_default_that_the_code_has() {
    let page = include_str!("../../../../docs/reference/config.md");

    let documented = tables(page);

    let mut destination = shown::<raw::RawDestination>();
    destination.extend(shown::<raw::RawRabbitMq>());
    destination.extend(shown::<raw::RawRocketMq>());
    destination.extend(shown::<raw::RawEmbedded>());
    let keys = |section: &str| documented.get(section).cloned().unwrap_or_default();
    for (section, expected) in [
        ("[store]", shown::<raw::RawStore>()),
        ("[[outbox]]", optional("url", shown::<raw::RawOutbox>())),
        ("[inbox]", shown::<raw::RawInbox>()),
        ("[relay]", shown::<raw::RawRelay>()),
        ("[retry]", shown::<raw::RawRetry>()),
        ("[destination.NAME]", destination),
        ("[destination.NAME.retry]", shown::<raw::RawRetryPart>()),
        ("exchange", shown::<raw::RawExchange>()),
        ("[[destination.NAME.queue]]", shown::<raw::RawQueue>()),
        ("bindings", shown::<raw::RawBindingTable>()),
        ("[[destination.NAME.topic]]", shown::<raw::RawTopic>()),
        ("[[destination.NAME.group]]", required(&["topic"], shown::<raw::RawGroup>())),
        ("type = \"http\"", required(&["second_copy"], shown::<raw::RawHttp>())),
        ("[[destination.NAME.answer]]", required(&["status", "outcome"], shown::<raw::RawAnswer>())),
        (
            "[destination.NAME.lookup]",
            required(&["found", "absent", "settled_seconds"], shown::<raw::RawLookup>()),
        ),
        ("[api]", shown::<raw::RawApi>()),
        ("[[route]]", shown::<raw::RawRoute>()),
        ("[[consumer]]", shown::<raw::RawConsumer>()),
        ("[[consumer.compare_history]]", required(&["version"], shown::<raw::RawHistory>())),
        ("[consumer.guard]", shown::<raw::RawGuard>()),
        ("dead_letter", shown::<raw::RawDeadLetter>()),
        ("bind.NAME", shown::<raw::RawBinding>()),
        ("[[consumer.statement]]", shown::<raw::RawStatement>()),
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
    assert_eq!(documented.len(), 33, "the page has an unexpected section: {:?}", documented.keys());
}

/// Parses the page's key tables, indexed by the text in backticks in the preceding heading.
fn tables(page: &str) -> BTreeMap<&str, Keys> {
    let mut tables: BTreeMap<&str, Keys> = BTreeMap::new();
    let mut section = "";
    for line in page.lines() {
        if line.starts_with('#') {
            section = line.split('`').nth(1).unwrap_or("");
        } else if line.starts_with("| `") {
            let mut cells = line.trim_matches('|').split(" | ").map(str::trim);
            let key = cells.next().unwrap_or_default().trim_matches('`');
            let default = cells.next().unwrap_or_default();
            assert!(cells.next().is_some_and(|meaning| !meaning.is_empty()), "{key} has no description");
            tables.entry(section).or_default().insert(key.to_owned(), default.trim_matches('`').to_owned());
        }
    }
    tables
}

/// Formats defaults as on the page. The raw structs do not show which keys are required, so `default_text`
/// lists them.
fn shown<T: Default + Serialize>() -> Keys {
    defaults::<T>().into_iter().map(|(key, value)| (key.clone(), default_text(&key, &value))).collect()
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
