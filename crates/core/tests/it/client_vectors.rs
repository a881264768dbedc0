//! The keys and fingerprints that the conformance suite expects of the packages in `clients/`.

use std::collections::BTreeMap;

use consign_core::declared::{
    BUILT_IN_NAMES, Binding, BindingSource, Bindings, DeclaredComparison, DeclaredConsumer, KeyTemplate,
};
use consign_core::delivery::Message;
use consign_core::json::Json;
use consign_core::operation::{Comparison, StoredMarker};
use consign_core::value::ValueType;

const VECTORS: &str = include_str!("../../../../clients/conformance/vectors.json");

fn text<'j>(json: &'j Json, pointer: &str) -> Option<&'j str> {
    if let Some(Json::Text(text)) = json.pointer(pointer) { Some(text) } else { None }
}

fn items<'j>(json: &'j Json, pointer: &str) -> Option<&'j [Json]> {
    if let Some(Json::Array(items)) = json.pointer(pointer) { Some(items) } else { None }
}

/// Returns the business key and the fingerprint, or `None` if consign refuses the message.
fn marker(vector: &Json, event_id: &str) -> Option<(String, Option<String>)> {
    let body = text(vector, "/payload").unwrap();
    let payload = Json::parse(body.as_bytes()).ok()?;
    let key = KeyTemplate::parse(text(vector, "/key").unwrap()).unwrap();
    let compared: Option<Vec<&str>> =
        items(vector, "/fingerprint").map(|names| names.iter().map(|name| text(name, "").unwrap()).collect());
    // The packages declare no types, so each binding gets the type of its value.
    let bind = |name: &str| {
        let pointer =
            text(vector, &format!("/bind/{name}")).map_or_else(|| format!("/{name}"), str::to_owned);
        let value_type = match payload.pointer(&pointer) {
            Some(Json::Number(_)) => ValueType::Decimal,
            Some(Json::Boolean(_)) => ValueType::Boolean,
            Some(Json::Array(_) | Json::Object(_)) => ValueType::Json,
            Some(Json::Text(_) | Json::Null) | None => ValueType::String,
        };
        let required = key.names().any(|used| used == name);
        (name.to_owned(), Binding { source: BindingSource::Pointer(pointer), value_type, required })
    };
    let names = key.names().chain(compared.iter().flatten().copied());
    let bindings = Bindings::new(names.filter(|name| !BUILT_IN_NAMES.contains(name)).map(bind).collect());
    let comparison = match compared.as_deref() {
        None | Some([]) => DeclaredComparison::Columns(Vec::new()),
        Some(names) => DeclaredComparison::Fingerprint(names.iter().map(|&name| name.to_owned()).collect()),
    };
    let consumer = DeclaredConsumer::new("vectors", key, bindings.unwrap(), comparison, Vec::new()).ok()?;
    let message = Message {
        id: Some(event_id.into()),
        message_type: text(vector, "/name").map(str::to_owned),
        body: body.to_owned().into(),
        ..Message::default()
    };
    let (operation, _) = consumer.operation(&message).ok()?;
    // Like a handler of the Rust library, a package compares the whole payload by default.
    match compared.map_or_else(|| Comparison::fingerprint_of(&payload), |_| operation.comparison) {
        Comparison::Fingerprint(digest) => Some((operation.key, Some(digest))),
        Comparison::Columns(_) => Some((operation.key, None)),
    }
}

#[test]
fn consumers_compute_the_markers_of_the_vectors() {
    let vectors = Json::parse(VECTORS.as_bytes()).unwrap();
    let messages = items(&vectors, "/messages").unwrap();

    assert!(messages.len() >= 30);
    for vector in messages {
        let owned = |pointer| text(vector, pointer).map(str::to_owned);
        let expected = owned("/marker/0").map(|key| (key, owned("/marker/1")));
        assert_eq!(marker(vector, text(&vectors, "/event_id").unwrap()), expected, "{:?}", owned("/name"));
    }
}

#[test]
fn consumers_agree_with_the_typed_marker_of_the_vectors() {
    let vectors = Json::parse(VECTORS.as_bytes()).unwrap();
    let field = |name| text(&vectors, &format!("/typed_marker/{name}")).unwrap().to_owned();
    let message =
        Message { message_type: Some(field("type")), body: field("payload").into(), ..Message::default() };

    assert_eq!(Comparison::content_of(&message), Comparison::Fingerprint(field("of_consumer")));
    let stored = StoredMarker { fingerprint: Some(field("stored")), ..StoredMarker::default() };
    assert!(Comparison::Fingerprint(field("without_type")).matches(&stored));
}

#[test]
fn consumers_refuse_the_invalid_keys_of_the_vectors() {
    let vectors = Json::parse(VECTORS.as_bytes()).unwrap();
    let source = BindingSource::Pointer(String::new());
    let binding = Binding { source, value_type: ValueType::String, required: true };
    let bindings =
        Bindings::new(BTreeMap::from(["a", "b"].map(|name| (name.into(), binding.clone())))).unwrap();
    let is_valid = |template| KeyTemplate::parse(template).and_then(|key| key.check(&bindings)).is_ok();

    assert!(is_valid("{a}:{b}"));
    for template in items(&vectors, "/invalid_keys").unwrap() {
        assert!(!is_valid(text(template, "").unwrap()), "{template:?}");
    }
}
