//! Oversized files, and configs with very many errors.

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
