//! The JSON Schema for editors.

use std::path::Path;

use crate::json_schema;

#[test]
fn the_schema_accepts_the_examples_and_rejects_unknown_keys_and_wrong_types() {
    let schema = json_schema();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let fits = |text: &str| validator.is_valid(&toml::from_str(text).unwrap());
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let entries = |folder| std::fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let files = entries(root.join("examples")).chain([root.join("packaging")]).flat_map(entries);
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
    assert!(mode["description"].is_string());
    assert_eq!(schema["properties"]["relay"]["properties"]["on_dead"]["default"], "block");
}
