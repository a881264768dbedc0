//! Oversized files, SQL with NUL, and configs with very many entries or errors.

use super::*;

#[test]
fn every_file_has_a_limit_that_its_error_names() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("consign.toml");
    let large = folder.path().join("large");
    let mysql = "[store]\nurl = \"mysql://app@db/shop";
    let http = format!(
        "{LEAST}[destination.pay]\ntype = \"http\"\nurl = \"https://pay.example\"\nduplicates = \"harmless\"\n"
    );
    for (text, bytes, limit) in [
        (format!("{mysql}\"\npassword_file = \"large\""), 8 << 10, "8 KiB, the limit for a secret"),
        (format!("{http}auth_file = \"large\""), 8 << 10, "8 KiB, the limit for a secret"),
        (format!("{http}tls_ca_file = \"large\""), 4 << 20, "4 MiB, the limit for a certificate"),
        (format!("{mysql}?ssl-key={}\"", large.display()), 4 << 20, "4 MiB, the limit for a certificate"),
        (
            WHOLE.replace("compare =", "schema = \"large\"\ncompare ="),
            4 << 20,
            "4 MiB, the limit for a JSON schema",
        ),
        (format!("{LEAST}[setup]\nsql_file = \"large\""), 64 << 20, "64 MiB, the limit for an SQL file"),
    ] {
        std::fs::write(&config, &text).unwrap();
        for excess in [0, 1] {
            std::fs::File::create(&large).unwrap().set_len(bytes + excess).unwrap();

            let error = Config::load(&config, &Environment::default()).err().map(|error| error.to_string());

            assert_eq!(
                error.as_ref().is_some_and(|error| error.contains(limit)),
                excess > 0,
                "{text}: {error:?}"
            );
        }
    }
    std::fs::write(&config, format!("{LEAST}#{}", "-".repeat(4 << 20))).unwrap();
    let error = Config::load(&config, &Environment::default()).unwrap_err().to_string();
    assert!(error.contains("is larger than 4 MiB, the limit for a config file"), "{error}");
}

/// An algorithm that is quadratic in the number of errors would take many minutes here.
#[test]
fn at_most_100_errors_are_printed() {
    for (head, line, count) in
        [("", "k# = 1\n", 200_000), ("", "k# 1\n", 20_000), ("[reconcile.since]\n", "k# = 1\n", 1000)]
    {
        let lines: String = (0..count).map(|number| line.replace('#', &number.to_string())).collect();

        let error = read(&format!("{LEAST}{head}{lines}")).unwrap_err().to_string();

        assert_eq!(error.lines().count(), 101, "{head}{line}");
        assert!(error.contains("these are the first 100"), "{error}");
    }
}

#[test]
fn an_unreachable_route_is_found_among_20_000() {
    let route = |event_type: &str| format!("[[route]]\nevent_type = '{event_type}'\ndestination = 'm'\n");
    let routes: String = (0..20_000).map(|number| route(&format!("é{number}"))).collect();
    let last = ["é*", "é7", "éa*"].map(route).concat();

    let errors =
        error_messages(&format!("{LEAST}[destination.m]\ntype = 'embedded'\npath = 'q'\n{routes}{last}"));

    assert_eq!(errors.len(), 2, "{errors:?}");
    assert!(errors[0].contains("the earlier route \"é7\""), "{errors:?}");
    assert!(errors[1].contains("the earlier route \"é*\""), "{errors:?}");
}

#[test]
fn only_mysql_accepts_a_nul_in_sql() {
    let on_mysql = changed("= :user_id\"", r#"= :user_id AND note <> '\u0000'""#);
    let table = r#"{ table = "t", key = "{id}", where = "\u0000" }"#;

    read(&on_mysql).unwrap();
    for (text, key) in [
        (on_mysql.replace("mysql://", "postgres://"), "statement[0].sql"),
        (format!("{LEAST}[[consumer]]\nname = 'c'\nexternal = true\napplied = {table}"), "applied.where"),
        (format!("{LEAST}[[reconcile.check]]\nname = 'c'\nleft = {table}\nright = {table}"), "left.where"),
    ] {
        let errors = error_messages(&text).concat();

        assert!(errors.contains(&format!("{key}: contains a NUL character")), "{errors}");
    }
}
