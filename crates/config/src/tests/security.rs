//! Secrets, encryption and limits.

use consign_core::delivery::Message;
use consign_core::finding::{Finding, Severity};

use crate::tests::{changed, error_messages, read, read_with};
use crate::{Database, Tls, writes_password};

fn store(keys: &str) -> String {
    format!("[store]\n{keys}\n")
}

fn url_of(keys: &str) -> String {
    let config = read(&store(keys)).unwrap();
    config.store.database.server_url().unwrap().expose()
}

/// The driver ignores unknown parameters, so `?ssl_mode=disabled` disables nothing. Such configs still load.
#[test]
fn unknown_query_parameters_are_reported_with_a_replacement() {
    let findings =
        |query: &str| read(&store(&format!("url = \"mysql://app@db/x?{query}\""))).unwrap().findings;
    for (query, name, fix) in [
        ("ssl_mode=disabled", "\"ssl_mode\"", "write ssl-mode, or"),
        ("sslMode=PREFERRED", "\"sslMode\"", "write sslmode, or"),
        ("useSSL=false", "\"useSSL\"", "tls = \"verified\""),
        ("serverTimezone=UTC", "\"serverTimezone\"", "supported parameters are ssl-mode, "),
        ("time_zone=UTC", "\"time_zone\"", "set time_zone in [store]"),
        ("p@ss=w0rd", "an unknown query parameter", "%3F"),
    ] {
        let found = findings(query);
        let [Finding { code, severity, subject, text, fix: advice }] = &found[..] else {
            panic!("{found:?}")
        };
        assert_eq!(
            (*code, *severity, subject.as_str()),
            ("url-key-unknown", Severity::Error, "store.url (consign.toml:2)")
        );
        assert!(text.contains(name) && advice.contains(fix) && !text.contains("ss="), "{text}: {advice}");
    }
    assert_eq!(findings("ssl-mode=VERIFY_IDENTITY&sslca=/ca.pem&charset=utf8mb4"), []);
    let rejected = error_messages(&store("url = \"mysql://db/x?ssl-mode=verified\""));
    assert!(matches!(&rejected[..], [only] if only.contains("use one of disabled, ")), "{rejected:?}");
}

#[test]
fn tls_settings_are_added_to_every_database_url() {
    let url = "url = \"mysql://db/x?ssl-mode=disabled\"";
    let with = |keys: &str| url_of(&format!("{url}\n{keys}"));

    assert!(url_of(url).ends_with("?ssl-mode=disabled"));
    assert!(with("tls = \"verified\"").ends_with("&ssl-mode=verify_identity"));
    assert!(with("tls = \"off\"").ends_with("&ssl-mode=disabled"));
    assert!(
        with("tls_ca_file = \"/etc/hosts\"").ends_with("&ssl-mode=verify_identity&ssl-ca=%2Fetc%2Fhosts")
    );
    let client = "tls_client_cert_file = \"/etc/hosts\"\ntls_client_key_file = \"/etc/hosts\"";
    assert!(with(client).ends_with("&ssl-cert=%2Fetc%2Fhosts&ssl-key=%2Fetc%2Fhosts"));
    for (keys, expected) in [
        ("tls = \"of\"", "did you mean \"off\"?"),
        ("tls = \"off\"\ntls_ca_file = \"/etc/hosts\"", "but TLS files are set"),
        ("tls_client_key_file = \"/etc/hosts\"", "add tls_client_cert_file"),
    ] {
        let found = error_messages(&store(&format!("{url}\n{keys}")));
        assert!(matches!(&found[..], [only] if only.contains(expected)), "{found:?}");
    }
    let elsewhere = store(&format!("{url}\ntls = \"verified\"\n[[outbox]]\nurl = \"mysql://far/x\""));
    let config = read(&elsewhere).unwrap();
    let Some(Database::Server { url, .. }) = &config.outboxes[0].database else { panic!("elsewhere") };
    assert_eq!(
        (url.expose().as_str(), config.store.tls != Tls::AsUrl),
        ("mysql://far/x?ssl-mode=verify_identity", true)
    );
}

/// A world-readable config deserves a warning only if it contains a password.
#[test]
fn a_literal_password_is_distinguished_from_a_variable() {
    for url in ["mysql://app:s3cr3t@db/x", "amqp://guest:s3:cr3t@mq", "mysql://app:s3cr3t@${HOST}/x"] {
        assert!(writes_password(url), "{url}");
    }
    for url in [
        "mysql://app:${PASSWORD}@db/x",
        "${URL}",
        "mysql://app@db/x",
        "amqp://guest:guest@mq",
        "mysql://db:3306/x",
    ] {
        assert!(!writes_password(url), "{url}");
    }
    let variable = [("CONSIGN__STORE__URL", "mysql://app:s3cr3t@db/x")];
    assert_eq!(read_with(&store("url = \"mysql://db/x\""), &variable).unwrap().findings, []);
}

/// A payload of short numbers takes about 35 times its size once parsed.
#[test]
fn a_payload_above_the_limit_is_rejected_before_parsing() {
    let text = changed("queue = \"points-award\"\n", "queue = \"points-award\"\nmessage_bytes_max = 20\n");
    let config = read(&text).unwrap();
    let message = Message { body: b"this is no JSON at all".as_slice().into(), ..Message::default() };

    let error = config.consumers[0].interpreter().operation(&message).unwrap_err();

    assert_eq!(error, "the payload has 22 bytes, which exceeds message_bytes_max (20)");
}
