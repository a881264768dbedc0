//! Checks the config reference page against the code.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::raw::{
    RawAnswer, RawApi, RawBinding, RawBindingTable, RawCheck, RawConsumer, RawDashboard, RawDatabase,
    RawDeadLetter, RawDestination, RawEmbedded, RawExchange, RawFilter, RawGroup, RawGuard, RawHistory,
    RawHttp, RawInbox, RawLookup, RawOutbox, RawProxy, RawQueue, RawRabbitMq, RawReconcile, RawRelay,
    RawRetry, RawRetryPart, RawRocketMq, RawRoute, RawSetup, RawSide, RawStatement, RawStore, RawToken,
    RawTopic, RawTransaction,
};
use super::super::shape::defaults;

type Keys = BTreeMap<String, String>;

/// spring-projects/spring-modulith#818: documented defaults can drift from the code.
#[test]
fn the_reference_lists_every_key_with_the_default_that_the_code_has() {
    let page = include_str!("../../../../docs/reference/config.md");

    let documented = tables(page);

    let mut destination = shown(defaults::<RawDestination>());
    destination.extend(shown(defaults::<RawRabbitMq>()));
    destination.extend(shown(defaults::<RawRocketMq>()));
    destination.extend(shown(defaults::<RawEmbedded>()));
    let keys = |section: &str| documented.get(section).cloned().unwrap_or_default();
    for (section, expected) in [
        ("[store]", shown(defaults::<RawStore>())),
        ("[[outbox]]", optional("url", shown(defaults::<RawOutbox>()))),
        ("[inbox]", shown(defaults::<RawInbox>())),
        ("[relay]", shown(defaults::<RawRelay>())),
        ("[retry]", shown(defaults::<RawRetry>())),
        ("[destination.NAME]", destination),
        ("[destination.NAME.retry]", shown(defaults::<RawRetryPart>())),
        ("exchange", shown(defaults::<RawExchange>())),
        ("[[destination.NAME.queue]]", shown(defaults::<RawQueue>())),
        ("bindings", shown(defaults::<RawBindingTable>())),
        ("[[destination.NAME.topic]]", shown(defaults::<RawTopic>())),
        ("[[destination.NAME.group]]", required("topic", shown(defaults::<RawGroup>()))),
        ("type = \"http\"", required("second_copy", shown(defaults::<RawHttp>()))),
        (
            "[[destination.NAME.answer]]",
            required("status", required("outcome", shown(defaults::<RawAnswer>()))),
        ),
        (
            "[destination.NAME.lookup]",
            required(
                "found",
                required("absent", required("settled_seconds", shown(defaults::<RawLookup>()))),
            ),
        ),
        ("[api]", shown(defaults::<RawApi>())),
        ("[[route]]", shown(defaults::<RawRoute>())),
        ("[[consumer]]", shown(defaults::<RawConsumer>())),
        ("[[consumer.compare_history]]", required("version", shown(defaults::<RawHistory>()))),
        ("[consumer.guard]", shown(defaults::<RawGuard>())),
        ("dead_letter", shown(defaults::<RawDeadLetter>())),
        ("bind.NAME", shown(defaults::<RawBinding>())),
        ("[[consumer.statement]]", shown(defaults::<RawStatement>())),
        ("[transaction]", required("store", shown(defaults::<RawTransaction>()))),
        ("[filter]", shown(defaults::<RawFilter>())),
        ("[dashboard]", optional("url", shown(defaults::<RawDashboard>()))),
        ("proxy", required("from", shown(defaults::<RawProxy>()))),
        ("[database.NAME]", optional("url", shown(defaults::<RawDatabase>()))),
        ("[reconcile]", shown(defaults::<RawReconcile>())),
        ("[[reconcile.check]]", required("left", required("right", shown(defaults::<RawCheck>())))),
        ("left", shown(defaults::<RawSide>())),
        ("token", required("file", required("role", shown(defaults::<RawToken>())))),
        ("[setup]", shown(defaults::<RawSetup>())),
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
fn shown(defaults: Vec<(String, Value)>) -> Keys {
    defaults.into_iter().map(|(key, value)| (key.clone(), default_text(&key, &value))).collect()
}

/// Marks a key as required in this section only.
fn required(key: &str, mut keys: Keys) -> Keys {
    keys.insert(key.to_owned(), "required".to_owned());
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
