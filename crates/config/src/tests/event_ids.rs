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
fn an_append_only_table_is_validated_and_gives_only_its_own_outbox_a_leader() {
    let server = |text: String| replaced(&text, LEAST, "[store]\nurl = \"mysql://app@db/shop\"\n");
    for (one, two, problem) in [
        ("append_only.table = 'b'", "", "outbox[0].append_only.table: table b is already used"),
        (
            "append_only = {}",
            "append_only = {}",
            "outbox[1].append_only.table: table outboxevent is already used",
        ),
        ("append_only.table = 'a b'", "", "not a valid SQL name"),
        ("append_only.columns.status = 's'", "", "outbox[0].append_only.columns.status"),
        ("append_only.header_columns = { \"it's\" = 'c' }", "", "not a valid header name"),
        ("append_only.header_columns.h = 'c;'", "", "not a valid SQL name"),
    ] {
        let found = error_messages(&server(outboxes(one, two)));
        assert!(found.len() == 1 && found[0].contains(problem), "{found:?}");
    }
    let config = read(&server(outboxes("append_only = {}", ""))).unwrap();
    assert!(config.has_leader(&config.outboxes[0]) && !config.has_leader(&config.outboxes[1]));
}

#[test]
fn a_source_table_is_rejected_if_its_settings_would_resend_rows_or_have_no_effect() {
    let source = |keys: &str| outboxes(&format!("source = {{ table = 'jobs', {keys} }}"), "");
    let marked = "pending.done = false, sent.done = true";
    for (keys, problem) in [
        ("pending.done = false", "source.sent: must be"),
        ("sent.done = true", "source.sent: would leave a row pending"),
        ("pending.at = 'NOW', sent.at = 'NULL'", "cannot look for the current time"),
        ("pending.done = 0.5, sent = 'delete'", "source.pending.done: must be"),
        ("sent = 'delete', columns.attempts = 'tries'", "has no effect"),
        (&format!("{marked}, columns.headers = ['a']"), "must be the name of a column"),
        (&format!("{marked}, columns.status = 'a'"), "source.columns.status"),
        (&format!("{marked}, columns.event_type = 'a', event_type = 'b'"), "takes only one of"),
        (&format!("{marked}, event_type_field = 'a..b'"), "is not a path"),
    ] {
        let found = error_messages(&source(keys));
        assert!(found.len() == 1 && found[0].contains(problem), "{keys}: {found:?}");
    }
    let ordered = |keys: &str| format!("relay.mode = 'ordered'\n{}", source(keys));
    assert!(error_messages(&ordered(marked))[0].contains("needs columns.sequence"));
    read(&ordered(&format!("{marked}, columns = {{ sequence = 'id', aggregate_id = 'key' }}"))).unwrap();
}

#[test]
fn the_prefix_of_an_id_identifies_its_outbox() {
    let config = read(&outboxes("id_prefix = \"x-\"", "id_prefix = \"x-y-\"")).unwrap();
    let named = |id| OutboxConfig::named_by(&config.outboxes, id).map(|outbox| outbox.name.as_str());

    assert_eq!([named("x-1"), named("x-y-1"), named("1")], [Some("a"), Some("b"), None]);
}
