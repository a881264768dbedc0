//! How event ids are derived from table ids.

use consign_store::ids::UuidBytes;

use super::*;

fn outboxes(one: &str, other: &str) -> String {
    format!("{LEAST}[[outbox]]\nname = \"a\"\n{one}\n[[outbox]]\nname = \"b\"\ntable = \"b\"\n{other}\n")
}

#[test]
fn id_prefixes_that_could_collide_are_rejected() {
    let other = "outbox[1].id_prefix: outbox \"a\" also uses the prefix \"x-\"";
    for (one, two, problem) in [
        ("id_prefix = \"x-\"", "id_prefix = \"x-\"", other),
        ("", "id_prefix = \"x1\"", "outbox[1].id_prefix: \"x1\" is not a valid id prefix"),
        ("", "id_prefix = \"x -\"", "outbox[1].id_prefix: \"x -\" is not a valid id prefix"),
        ("id_bytes = \"swapped\"", "", "outbox[0].id_bytes: unknown value \"swapped\""),
    ] {
        let found = error_messages(&outboxes(one, two));
        assert!(found.len() == 1 && found[0].contains(problem), "{found:?}");
    }
    let config =
        read(&outboxes("id_prefix = \"x-\"", "id_prefix = \"\"\nid_bytes = \"time-swapped\"")).unwrap();
    assert_eq!(config.outboxes[1].ids.bytes, UuidBytes::TimeSwapped);
}

#[test]
fn the_prefix_of_an_id_identifies_its_outbox() {
    let config = read(&outboxes("id_prefix = \"x-\"", "id_prefix = \"x-y-\"")).unwrap();
    let named = |id| OutboxConfig::named_by(&config.outboxes, id).map(|outbox| outbox.name.as_str());

    assert_eq!([named("x-1"), named("x-y-1"), named("1")], [Some("a"), Some("b"), None]);
}
