//! Validation of `[dashboard]`, `[database.NAME]` and `[reconcile]`.

use super::*;

/// Returns the errors for a `[dashboard]` section, with token files in a temporary directory.
fn problems(dashboard: &str) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("good.token"), "0123456789abcdef\n").unwrap();
    std::fs::write(folder.path().join("short.token"), "0123456789abcde\n").unwrap();
    std::fs::write(folder.path().join("spaced.token"), "0123456789 abcdef\n").unwrap();
    let text = format!("{LEAST}[dashboard]\n{dashboard}\n");
    messages(Config::read("consign.toml", &text, folder.path(), &Environment::default()))
}

#[test]
fn a_process_listens_nowhere_unless_the_section_is_there() {
    assert!(read(LEAST).unwrap().dashboard.is_none());

    let dashboard = read(&format!("{LEAST}[dashboard]\n")).unwrap().dashboard.unwrap();

    assert_eq!(dashboard.listen.to_string(), "127.0.0.1:9185");
    assert!(dashboard.tokens.is_empty());
}

#[test]
fn the_local_token_applies_only_without_other_access_rules() {
    let local_token =
        |keys: &str| read(&format!("{LEAST}[dashboard]\n{keys}")).unwrap().dashboard.unwrap().local_token;

    assert!(local_token("listen = '0.0.0.0:9185'").unwrap().ends_with(".consign/dashboard.token"));
    assert_eq!(local_token("proxy.from = ['10.0.0.7']"), None);
}

#[test]
fn errors_in_addresses_and_tokens_suggest_a_fix() {
    for (dashboard, expected) in [
        (
            "listen = \"localhost:9185\"",
            "listen: \"localhost:9185\" is not a valid address: write an IP address and a port, such as \
             127.0.0.1:9185",
        ),
        (
            "token = [{ name = \"a\", file = \"good.token\" }]",
            "token[0].role: required key is missing: write role = \"viewer\"",
        ),
        (
            "token = [{ name = \"a\", file = \"good.token\", role = \"viewr\" }]",
            "token[0].role: unknown value \"viewr\": did you mean \"viewer\"?",
        ),
        (
            "token = [{ name = \"a\", role = \"viewer\" }]",
            "token[0].file: required key is missing: write file = \"metrics.token\"",
        ),
        (
            "token = [{ file = \"good.token\", role = \"viewer\" }]",
            "token[0].name: required key is missing: write name = \"prometheus\"",
        ),
        (
            "token = [{ name = \"a\", file = \"short.token\", role = \"viewer\" }]",
            "token[0].file: \"short.token\" does not contain a valid token: use at least 16 printable ASCII \
             characters without spaces, such as the output of `openssl rand -hex 32`",
        ),
        (
            "token = [{ name = \"a\", file = \"spaced.token\", role = \"viewer\" }]",
            "\"spaced.token\" does not contain a valid token",
        ),
        (
            "token = [{ name = \"a\", file = \"good.token\", role = \"viewer\" }, { name = \"a\", file = \"good.token\", role = \"operator\" }]",
            "token[1].name: \"a\" is used twice: entries must be unique",
        ),
        (
            "colour = 1",
            "dashboard.colour: unknown key: expected one of listen, payloads, proxy, readonly, redact, \
             token, url",
        ),
    ] {
        let found = problems(dashboard);

        assert!(matches!(&found[..], [only] if only.contains(expected)), "{dashboard}: {found:#?}");
    }
}

#[test]
fn unsafe_access_rules_and_invalid_checks_are_rejected() {
    let check = |left: &str, right: &str, more: &str| {
        format!("[[reconcile.check]]\nname = \"c\"\nleft = {{ {left} }}\nright = {{ {right} }}\n{more}")
    };
    let rows = "table = \"t\", key = \"{id}\"";
    let events = "events = \"Paid\", key = \"{aggregate_id}\"";
    assert_eq!(problems(&check(rows, events, "")), Vec::<String>::new());

    for (keys, expected) in [
        ("url = \"ops.example.com\"".into(), "dashboard.url: invalid URL"),
        ("url = \"https://a/b;Domain=c\"".into(), "dashboard.url: invalid URL"),
        ("url = \"https://me:s3cr3t@a/\"".into(), "dashboard.url: invalid URL"),
        ("url = \"https://a?b\"".into(), "dashboard.url: invalid URL"),
        ("url = \"https://a:99999\"".into(), "dashboard.url: invalid URL"),
        ("proxy = {}".into(), "consign.toml:4: dashboard.proxy.from: required key is missing: list"),
        ("proxy = { from = [\"0.0.0.0/0\"] }".into(), "matches every address"),
        ("payloads = \"operator\"".into(), "did you mean \"operators\""),
        ("[database.erp]".into(), "database.erp: the section is empty"),
        (check(&rows.replace("{id}", "{id`}"), events, ""), "left.key: \"id`\" is not a valid SQL name"),
        (check(rows, &events.replace("_id", "id"), ""), "did you mean \"aggregate_id\""),
        (check(&format!("{rows}, sum = \"n\""), events, ""), "only one side has a value"),
        (check(&format!("{rows}, database = \"erp\""), events, ""), "add [database.erp]"),
        (check(rows, "key = \"{id}\"", ""), "right: set exactly one of table and events"),
        (check(rows, events, "repair = \"'{}'\""), "repair: repair requires a [store] table with `at`"),
        (check(rows, events, "[[outbox]]\nretention_days = 30"), "set a timestamp column on the other side"),
        (check(rows, events, "[[outbox]]\non_sent = \"delete\""), "deleted as soon as they are sent"),
    ] {
        let found = problems(&keys);

        assert!(matches!(&found[..], [only] if only.contains(expected)), "{keys}: {found:?}");
    }
}
