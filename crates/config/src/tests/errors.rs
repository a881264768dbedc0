//! Config errors name their location, the key and a fix.

use super::*;

#[test]
fn every_error_of_a_pass_is_reported_with_its_location() {
    let shape = "[store]\nurl = 5\n\n[relay]\nbatch_row = 1\nwindow = \"wide\"\n\n[[route]]\nevnt_type = \"*\"\n\n[colour]\n";

    assert_eq!(
        read(shape).unwrap_err().to_string(),
        "the config has 5 problems\n  consign.toml:2: store.url: wrong type: integer `5`, expected a \
         string\n  consign.toml:5: relay.batch_row: unknown key, did you mean \"batch_rows\"?\n  \
         consign.toml:6: relay.window: wrong type: string \"wide\", expected a whole number from 0 up\n  \
         consign.toml:9: route[0].evnt_type: unknown key, did you mean \"event_type\"?\n  consign.toml:11: \
         colour: unknown key: expected one of api, consumer, dashboard, database, destination, filter, \
         inbox, outbox, reconcile, relay, retry, route, setup, store, transaction"
    );

    let values =
        "[store]\nurl = \"points.db\"\n\n[relay]\nbatch_rows = 0\n\n[[route]]\ndestination = \"x\"\n";

    assert_eq!(
        error_messages(values),
        [
            "consign.toml:2: store.url: does not begin with scheme://: write scheme://user@host:port/name",
            "consign.toml:5: relay.batch_rows: 0 is out of range: use 1 to 10000",
            "consign.toml:7: route[0].event_type: required key is missing: write event_type = \
             \"OrderPaid\", or \"*\"",
            "consign.toml:8: route[0].destination: unknown name \"x\": add [destination.x]",
        ]
    );
}

#[test]
fn a_toml_syntax_error_names_its_line() {
    let error = read("[store]\nurl = \"sqlite:points.db\n").unwrap_err().to_string();

    assert!(error.starts_with("consign.toml:2: not valid TOML: "), "{error}");
}

#[test]
fn a_toml_syntax_error_names_a_character_that_only_looks_right() {
    for (line, hint) in [
        ("url =\u{a0}\"sqlite:a.db\"", "column 6 has the character U+00A0"),
        ("url = “sqlite:a.db”", "column 7 has the character U+201C"),
        ("url ＝ \"sqlite:a.db\"", "column 5 has the character U+FF1D"),
    ] {
        let error = read(&format!("[store] # —\n{line}\n")).unwrap_err().to_string();
        assert!(error.contains(hint), "{error}");
    }
    let error = read("[store] # —\nurl = \"sqlite:订单.db\n").unwrap_err().to_string();
    assert!(!error.contains("U+"), "{error}");
}

#[test]
fn a_config_without_a_store_says_what_to_write() {
    assert_eq!(
        error_messages(""),
        ["consign.toml:1: store: the section is missing: write [store] with url = \
             \"postgres://user@host:5432/database\", \"mysql://user@host:3306/database\" or \"sqlite:file.db\""]
    );
}

/// A publish deadline must end before the lease expires.
#[test]
fn inconsistent_relay_settings_are_rejected() {
    for (relay, expected) in [
        (
            "lease_seconds = 19",
            "relay.lease_seconds: a lease of 19 s is too short for a publish deadline of 15 s plus a margin \
             of 5 s: raise lease_seconds to at least 20, or lower publish_deadline_seconds or margin_seconds",
        ),
        ("lease_seconds = 0", "relay.lease_seconds: 0 is out of range: use 1 to 86400"),
        ("margin_seconds = 0", "relay.margin_seconds: 0 is out of range: use 1 to 86400"),
        (
            "poll_min_milliseconds = 2000\npoll_max_milliseconds = 1000",
            "relay.poll_min_milliseconds: 2000 exceeds poll_max_milliseconds (1000): lower this value or \
             raise the maximum",
        ),
        (
            "window_bytes = 100000000",
            "relay.window_bytes: 100000000 exceeds held_bytes (16777216): lower this value or raise \
             held_bytes",
        ),
        (
            "name = \"a b\"",
            "relay.name: \"a b\" is not a valid name: use 1 to 64 letters, digits, hyphens, dots and \
             underscores, with no double underscore",
        ),
    ] {
        let found = error_messages(&format!("{LEAST}[relay]\n{relay}\n"));

        assert!(found.contains(&format!("consign.toml:4: {expected}")), "{relay}: {found:#?}");
    }
    assert!(read(&format!("{LEAST}[relay]\nlease_seconds = 20\n")).is_ok());
    let retry = error_messages(&format!("{LEAST}[retry]\nbase_seconds = 400\nunroutable = \"deed\"\n"));
    assert_eq!(retry.len(), 2);
    assert!(
        retry[1].ends_with("retry.unroutable: unknown value \"deed\": did you mean \"dead\"?"),
        "{retry:?}"
    );
}

/// iamsauravsharma/sqlx_migrator#17: configured names are interpolated into SQL, because they cannot be
/// bound.
#[test]
fn unsafe_sql_names_are_rejected() {
    let long = "a".repeat(64);
    let too_long = "a".repeat(65);
    for (table, accepted) in [
        ("outbox", true),
        ("Outbox", true),
        ("shop.outbox", true),
        ("consign_outbox_body", true),
        ("_x$1", true),
        (long.as_str(), true),
        (too_long.as_str(), false),
        ("", false),
        ("a.b.c", false),
        (".a", false),
        ("1a", false),
        ("größe", false),
        ("outbox`; DROP TABLE x; -- ", false),
        ("a\\\"b", false),
        ("a b", false),
    ] {
        let found = error_messages(&format!("{LEAST}[inbox]\ntable = \"{table}\"\n"));

        assert_eq!(found.is_empty(), accepted, "{table:?}: {found:?}");
        assert!(accepted || found[0].starts_with("consign.toml:4: inbox.table: "), "{found:?}");
    }
}

#[test]
fn mapped_columns_must_be_standard_and_distinct() {
    for (columns, expected) in [
        (
            "evnt_id = \"id\"",
            "outbox[0].columns.evnt_id: unknown name \"evnt_id\": did you mean \"event_id\"?",
        ),
        (
            "event_id = \"a.b\"",
            "outbox[0].columns.event_id: \"a.b\" is not a valid SQL name: use at most 64 letters, digits, _ \
             and $, not starting with a digit",
        ),
        (
            "event_id = \"payload\"",
            "outbox[0].columns.event_id: \"payload\" is also the name of the payload column: column names \
             must be distinct",
        ),
    ] {
        let found = error_messages(&format!("{LEAST}[[outbox]]\ncolumns = {{ {columns} }}\n"));

        assert_eq!(found, [format!("consign.toml:4: {expected}")]);
    }
    let swapped =
        format!("{LEAST}[[outbox]]\ncolumns = {{ event_id = \"payload\", payload = \"event_id\" }}\n");
    assert!(read(&swapped).is_ok());
}

#[test]
fn status_values_must_be_valid_and_distinct() {
    for (statuses, expected) in [
        (
            "FRESH = \"a\"",
            "FRESH: \"FRESH\" is not a standard status: use one of NEW, SENDING, SENT, DEAD, DISCARDED",
        ),
        ("NEW = \"sent\"", "NEW: \"sent\" is also the value for SENT: give every status its own value"),
        (
            "NEW = \"a'b\"",
            "NEW: \"a'b\" is not a valid value for NEW: use 1 to 64 characters without quotes, backslashes, control characters, or leading and trailing spaces",
        ),
    ] {
        let found = error_messages(&format!("{LEAST}[[outbox]]\nstatuses = {{ {statuses} }}\n"));

        assert_eq!(found, [format!("consign.toml:4: outbox[0].statuses.{expected}")]);
    }
    let numbers = format!("{LEAST}[[outbox]]\nstatuses = {{ NEW = 0, sent = \"1\" }}\n");
    assert_eq!(
        read(&numbers).unwrap().outboxes[0].statuses.words(),
        ["0", "SENDING", "1", "DEAD", "DISCARDED"]
    );
}

#[test]
fn invalid_stores_are_rejected() {
    for (store, expected) in [
        (
            "url = \"sqlite::memory:\"",
            "store.url: the URL must name a file, without options: write \"sqlite:file.db\"",
        ),
        (
            "url = \"mysql://db\"",
            "store.url: the URL has no database name: write mysql://user@host:3306/database",
        ),
        (
            "url = \"oracle://db/x\"",
            "store.url: unsupported URL scheme \"oracle\": use postgres or postgresql or mysql or mariadb",
        ),
        (
            "url = \"mysql://db/x\"\ntime_zone = \"+25:00\"",
            "store.time_zone: \"+25:00\" is not a time zone: write an offset such as \"+09:00\", or a name such as \"Asia/Tokyo\"",
        ),
        (
            "url = \"mysql://db/x\"\ntime_zone = \"'; DROP\"",
            "store.time_zone: \"'; DROP\" is not a time zone: write an offset such as \"+09:00\", or a name such as \"Asia/Tokyo\"",
        ),
        (
            "url = \"mysql://db/x\"\ntls_ca_file = \"nowhere.pem\"",
            "store.tls_ca_file: /etc/consign/nowhere.pem is not a readable file (relative paths are \
             resolved from the config file's directory)",
        ),
    ] {
        let found = error_messages(&format!("[store]\n{store}\n"));

        let line = store.lines().count() + 1;
        let key = expected;
        assert_eq!(found, [format!("consign.toml:{line}: {key}")]);
    }
    for zone in ["+09:00", "-13:59", "+14:00", "Asia/Tokyo", "SYSTEM", "Etc/GMT+5"] {
        assert!(
            read(&format!("[store]\nurl = \"mysql://db/x\"\ntime_zone = \"{zone}\"\n")).is_ok(),
            "{zone}"
        );
    }
}

#[test]
fn invalid_destinations_are_rejected() {
    for (from, to, expected) in [
        (
            "type = \"rabbitmq\"",
            "type = \"rabitmq\"",
            "6: destination.points.type: unknown value \"rabitmq\": did you mean \"rabbitmq\"?",
        ),
        (
            "type = \"rabbitmq\"\n",
            "",
            "5: destination.points.type: required key is missing: write type = \"rabbitmq\", \"rocketmq\", \
             \"kafka\", \"sqs\", \"sns\", \"embedded\" or \"http\"",
        ),
        (
            "url = \"amqp:",
            "path = \"q.db\"\nurl = \"amqp:",
            "7: destination.points.path: does not apply to type rabbitmq, only to embedded: remove it",
        ),
        (
            "url = \"amqp:",
            "tls_ca_file = \"/dev/null\"\nurl = \"amqp:",
            "7: destination.points.tls_ca_file: /dev/null is not a readable file (relative paths are \
             resolved from the config file's directory)",
        ),
        (
            "exchange = { name = \"points\" }\n",
            "",
            "11: destination.points.queue[0].bindings: the destination has no exchange to bind to: add \
             exchange, or remove the bindings and use the queue name as the route key",
        ),
        (
            "{ name = \"points\" }",
            "{ name = \"points\", type = \"topik\" }",
            "8: destination.points.exchange.type: unknown value \"topik\": did you mean \"topic\"?",
        ),
        (
            "{ name = \"points\" }",
            "{ name = \"points\", type = \"x-consistent-hash\" }",
            "12: destination.points.queue[0].bindings[0]: \"OrderPaid\" is not a valid weight: bind to an \
             x-consistent-hash exchange with a positive whole number, such as \"1\"",
        ),
        (
            "url = \"amqp:",
            "channels = 5\nurl = \"amqp:",
            "7: destination.points.channels: 5 is out of range: use 1 to 4",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "durable = false",
            "12: destination.points.queue[0].durable: a quorum queue is always durable: remove durable = false",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "type = \"classic\"\ndelivery_limit = 3",
            "13: destination.points.queue[0].delivery_limit: does not apply to a classic queue: remove it or use another type",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "delivery_limit = -2",
            "12: destination.points.queue[0].delivery_limit: -2 is out of range: use 0 or more, or -1 for no limit",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "dead_letter_strategy = \"at-least-once\"",
            "12: destination.points.queue[0].dead_letter_strategy: also requires dead_letter_exchange: add it",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "dead_letter_key = \"x\"",
            "12: destination.points.queue[0].dead_letter_key: also requires dead_letter_exchange: add it",
        ),
        (
            "bindings = [\"OrderPaid\"]",
            "type = \"stream\"",
            "21: consumer[0].queue: \"points-award\" is a stream, which does not track acknowledgements: \
             consume from a quorum queue",
        ),
    ] {
        assert_reports(&changed(from, to), expected);
    }
    let embedded = format!(
        "{LEAST}[destination.x]\ntype = \"embedded\"\nurl = \"amqp://mq\"\nqueue = [{{ name = \"a\", bindings = [\"*x\"] }}, {{ name = \"a\" }}]\n"
    );
    assert_eq!(error_messages(&embedded).len(), 4, "{:#?}", error_messages(&embedded));
}

#[test]
fn invalid_routes_are_rejected() {
    let second = "\n[[route]]\nevent_type = \"OrderPaid\"\ndestination = \"points\"\n\n[[consumer]]\nname";
    for (from, to, expected) in [
        (
            "destination = \"points\"",
            "destination = \"point\"",
            "16: route[0].destination: unknown name \"point\": did you mean \"points\"?",
        ),
        (
            "event_type = \"*\"",
            "event_type = \"Order*Paid\"",
            "15: route[0].event_type: \"Order*Paid\" has a misplaced wildcard: * is allowed only at the end",
        ),
        (
            "event_type = \"*\"",
            "event_type = \"*\"\nkey = \"{event}\"",
            "16: route[0].key: \"{event}\" uses unknown placeholder \"event\": use event_type, aggregate_type, aggregate_id, business_key or outbox",
        ),
        (
            "\n[[consumer]]\nname",
            second,
            "19: route[1].event_type: the route for \"OrderPaid\" is unreachable, because the earlier route \
             \"*\" matches first: an event has only one route. To add a second receiver, remove this route, \
             and add a queue for the type with a consumer, which calls an HTTP destination with push_to. To take \
             the events away from the earlier route, move this route above it",
        ),
    ] {
        assert_eq!(error_messages(&changed(from, to)), [format!("consign.toml:{expected}")]);
    }
}

#[test]
fn invalid_consumers_are_rejected() {
    let statement = "[[consumer.statement]]\nsql = \"UPDATE points_account SET points = points + :amount WHERE user_id = :user_id\"\n";
    let compare = "compare = [\"user_id\", \"amount\"]";
    for (from, to, expected) in [
        (
            "source = \"points\"",
            "source = \"point\"",
            "20: consumer[0].source: unknown name \"point\": did you mean \"points\"?",
        ),
        (
            "queue = \"points-award\"",
            "queue = \"points-awards\"",
            "21: consumer[0].queue: unknown name \"points-awards\": did you mean \"points-award\"?",
        ),
        (
            "{order_id}",
            "{order}",
            "22: consumer[0].key: \"order:{order}:paid\" uses unknown name \"order\": bind it with bind.order = { pointer = \"/…\", type = \"…\" }",
        ),
        (
            "{order_id}",
            "1",
            "22: consumer[0].key: \"order:1:paid\" has no placeholder, so every delivery would be the same operation: add a {name}",
        ),
        (
            compare,
            "compare = [\"userid\"]",
            "23: consumer[0].compare: \"userid\" is not bound: did you mean \"user_id\"?",
        ),
        (
            compare,
            "compare = { event_id = \"user_id\" }",
            "23: consumer[0].compare: column \"event_id\" of consumed_operation is written by consign \
             itself: compare a different column",
        ),
        (
            compare,
            "compare = [\"amount\"]\nfingerprint = [\"amount\"]",
            "24: consumer[0].fingerprint: both compare and fingerprint are set: remove one of them",
        ),
        (
            compare,
            "fingerprint = []",
            "23: consumer[0].fingerprint: the fingerprint covers no field: list the bindings that must be equal",
        ),
        (
            compare,
            "",
            "18: consumer[0].compare: required key is missing: list the bindings that must be equal in a \
             duplicate, write compare = [] to deduplicate by key alone, or use fingerprint",
        ),
        (
            "type = \"integer\" }",
            "type = \"intger\" }",
            "24: consumer[0].bind.order_id.type: unknown value \"intger\": did you mean \"integer\"?",
        ),
        (
            "bind.order_id = { pointer = \"/orderId\", type = \"integer\" }",
            "bind.order_id = { header = \"order\", type = \"integer\", skip = [\"7\"] }",
            "24: consumer[0].bind.order_id.skip: cannot skip by a header, because headers may differ \
             between duplicates of an event: bind a payload field",
        ),
        (
            "pointer = \"/orderId\", ",
            "",
            "24: consumer[0].bind.order_id: the binding has no source: add pointer = \"/field\" or header = \
             \"name\"",
        ),
        (
            "\"/orderId\"",
            "\"orderId\"",
            "24: consumer[0].bind.order_id: \"orderId\" is not a JSON pointer: write /field/inner, with ~1 for a slash and ~0 for a tilde",
        ),
        (
            "+ :amount",
            "+ :amuont",
            "29: consumer[0].statement[0].sql: parameter :amuont is unknown: did you mean :amount?",
        ),
        (
            ":user_id\"\n",
            ":user_id\"\nexpect_rows = \"some\"\n",
            "30: consumer[0].statement[0].expect_rows: \"some\" is not a row count: write a number, \">=n\" or \"any\"",
        ),
        (
            statement,
            "",
            "18: consumer[0].statements: the consumer has no statements: add [[consumer.statement]], or \
             write statements = \"none\" to only record the business key",
        ),
    ] {
        assert_eq!(error_messages(&changed(from, to)), [format!("consign.toml:{expected}")]);
    }
}

#[test]
fn inconsistent_consumer_settings_are_rejected() {
    let compare = "compare = [\"user_id\", \"amount\"]";
    for (to, expected) in [
        (
            "workers = 300\ncompare = []",
            "23: consumer[0].workers: 300 workers exceed the prefetch of 200, so some would always be idle: \
             raise prefetch or lower workers",
        ),
        (
            "batch = 201\ncompare = []",
            "23: consumer[0].batch: a batch of 201 can never fill with a prefetch of 200: lower batch or \
             raise prefetch",
        ),
        ("batch = 1001\ncompare = []", "23: consumer[0].batch: 1001 is out of range: use 1 to 1000"),
        (
            "batch_linger_milliseconds = 1001\ncompare = []",
            "23: consumer[0].batch_linger_milliseconds: 1001 is out of range: use 0 to 1000",
        ),
        (
            "on_conflict = \"dead_leter\"\ncompare = []",
            "23: consumer[0].on_conflict: unknown value \"dead_leter\": did you mean \"dead_letter\"?",
        ),
        (
            "dead_letter = { destination = \"x\", key = \"y\" }\ncompare = []",
            "23: consumer[0].dead_letter.destination: unknown name \"x\": add [destination.x], or use one of [\"points\"]",
        ),
    ] {
        assert_eq!(error_messages(&changed(compare, to)), [format!("consign.toml:{expected}")]);
    }
}

#[test]
fn invalid_schema_files_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let compare = "compare = [\"user_id\", \"amount\"]";
    for (schema, problem) in [
        ("{ \"type\": \"object\" }", None),
        ("{", Some("is not valid JSON: ")),
        ("{ \"type\": \"objekt\" }", Some("is not a valid JSON Schema: ")),
    ] {
        let file = folder.path().join("paid.schema.json");
        std::fs::write(&file, schema).unwrap();
        let text = changed(compare, &format!("schema = \"{}\"\n{compare}", file.display()));

        let found = error_messages(&text);

        let prefix = format!("consign.toml:23: consumer[0].schema: {}", file.display());
        match problem {
            None => assert!(read(&text).unwrap().consumers[0].schema.is_some(), "{found:?}"),
            Some(problem) => assert!(found[0].starts_with(&format!("{prefix} {problem}")), "{found:?}"),
        }
    }
    let missing = error_messages(&changed(compare, &format!("schema = \"nowhere.json\"\n{compare}")));
    assert_eq!(
        missing,
        ["consign.toml:23: consumer[0].schema: /etc/consign/nowhere.json is not a readable file \
             (relative paths are resolved from the config file's directory)"]
    );
}

#[test]
fn duplicate_names_are_rejected() {
    let consumer = &WHOLE[WHOLE.find("[[consumer]]").unwrap()..];
    let outboxes =
        format!("{LEAST}[[outbox]]\n[[outbox]]\ntable = \"other\"\n[[outbox]]\nname = \"third\"\n");

    let consumers = error_messages(&format!("{WHOLE}{consumer}"));

    assert_eq!(
        consumers,
        ["consign.toml:31: consumer[1].name: \"points-award\" is used twice: entries must be unique"]
    );
    assert_eq!(error_messages(&outboxes).len(), 2, "{:#?}", error_messages(&outboxes));
}

#[test]
fn a_damaged_config_never_panics() {
    let mut rejected = 0;
    for start in 0..WHOLE.len() {
        for end in [start + 1, start + 7, start + 60].map(|end| end.min(WHOLE.len())) {
            let damaged = format!("{}{}", &WHOLE[..start], &WHOLE[end..]);

            if let Err(error) = read(&damaged) {
                assert!(
                    !error.problems.is_empty()
                        && error.problems.iter().all(|problem| !problem.text.is_empty())
                );
                rejected += 1;
            }
        }
    }
    assert!(rejected > WHOLE.len(), "only {rejected} damaged configs were rejected");
}

#[test]
fn an_outbox_with_its_own_url_needs_the_same_engine_and_a_distinct_table() {
    const MYSQL: &str = "[store]\nurl = \"mysql://db/points\"\ntime_zone = \"+09:00\"\n\n";
    let outboxes = |entries: &str| format!("{MYSQL}{entries}");
    let apart = outboxes(
        "[[outbox]]\n\n[[outbox]]\nname = \"far\"\nurl = \"mysql://far/points\"\n\n\
         [[outbox]]\nname = \"near\"\ntable = \"bill_event\"\nurl = \"mysql://db/points\"\n",
    );

    let config = read(&apart).unwrap();

    let places = config.outboxes.iter().map(|outbox| match &outbox.database {
        Some(Database::Server { url, time_zone, .. }) => Some((url.host.as_str(), time_zone.as_deref())),
        Some(Database::Sqlite { .. }) => panic!("not MySQL"),
        None => None,
    });
    assert_eq!(places.collect::<Vec<_>>(), [None, Some(("far", Some("+09:00"))), None]);
    for (entries, expected) in [
        (
            "[[outbox]]\nurl = \"sqlite:far.db\"\n",
            "outbox[0].url: must use the same database engine as store.url: run a separate process for each \
             engine",
        ),
        (
            "[[outbox]]\nurl = \"mysql://far\"\n",
            "outbox[0].url: the URL has no database name: write mysql://user@host:3306/database",
        ),
        (
            "[[outbox]]\npassword_file = \"secret\"\n",
            "outbox[0].password_file: applies only to an outbox with its own url: add url or remove this key",
        ),
        (
            "[[outbox]]\n\n[[outbox]]\nname = \"again\"\nurl = \"mysql://db/points\"\n",
            "outbox[1].table: table \"outbox_event\" is used by two outboxes: give each outbox its own \
             table or its own url",
        ),
    ] {
        let found = error_messages(&outboxes(entries));
        assert!(matches!(&found[..], [only] if only.ends_with(expected)), "{found:?}");
    }
}

#[test]
fn the_advice_for_exclusive_mode_on_sqlite_keeps_the_order() {
    let errors = |mode: &str| error_messages(&format!("{LEAST}[relay]\nmode = '{mode}'"));

    assert!(errors("exclusive")[0].contains("use \"ordered\""));
    assert_eq!(errors("ordered"), [""; 0]);
}
