//! PostgreSQL URLs and keys.

use consign_store::postgres::{Database, Options};

use crate::tests::{error_messages, read};

#[tokio::test]
async fn urls_of_providers_and_orms_reach_the_driver() {
    for (url, keys, expected) in [
        ("postgresql://a:p%40#@[::1]:6543/x?pgbouncer=true&connection_limit=1", "", "[::1] 6543 Prefer"),
        ("postgres:///x?host=/run/postgresql", "", "/run/postgresql 5432 Prefer"),
        ("postgres://a@/x?host=/cloudsql/p:r:i&port=1", "", "/cloudsql/p:r:i 1 Prefer"),
        ("postgres://%2Ftmp/x", "", "/tmp 5432 Prefer"),
        ("postgres://db/x?sslmode=no-verify&currentSchema=shop", "", "db 5432 Require"),
        ("postgres://db/x?sslmode=require&sslrootcert=ca.pem", "", "db 5432 VerifyFull"),
        ("postgres://db/x?sslmode=verify-ca&sslrootcert=ca.pem", "", "db 5432 VerifyFull"),
        ("postgres://db/x?sslmode=verify-ca", "", "db 5432 VerifyCa"),
        ("postgres://db/x?sslrootcert=ca.pem", "", "db 5432 VerifyFull"),
        ("postgres://db/x?requiressl=1", "", "db 5432 Require"),
        ("postgres://db/x?ssl-mode=verify-full", "", "db 5432 VerifyFull"),
        ("postgres://db.shop.svc/x", "", "db.shop.svc 5432 Prefer"),
        ("postgres://db.example.com/x", "", "db.example.com 5432 VerifyFull"),
        ("postgres://db/x?host=203.0.113.7", "", "203.0.113.7 5432 VerifyFull"),
        ("postgres://db.example.com/x?sslmode=prefer", "", "db.example.com 5432 Prefer"),
        ("postgres://db.example.com/x", "tls = 'off'", "db.example.com 5432 Disable"),
        ("postgresql://db/x?sslmode=require&channel_binding=require", "", "db 5432 VerifyFull"),
        ("postgres://db/x?sslaccept=strict&sslnegotiation=direct", "", "db 5432 VerifyFull"),
        ("postgres://db/x?ssl=true&options=-c%20search_path=shop", "", "db 5432 VerifyFull"),
        ("postgres://db/x?sslrootcert=system", "", "db 5432 VerifyFull"),
        ("postgres://db/x?sslrootcert=system", "tls = 'off'", "db 5432 Disable"),
        ("postgres://db/x?sslmode=disable&connect_timeout=0", "tls = 'verified'", "db 5432 VerifyFull"),
    ] {
        let config = read(&format!("[store]\nurl = '{url}'\n{keys}")).unwrap();

        let options = Options::new(config.store.database.postgres_url().unwrap().expose());
        let found = Database::open(&options).unwrap().pool().connect_options();
        let host = found.get_socket().and_then(|path| path.to_str()).unwrap_or(found.get_host());
        assert_eq!(format!("{host} {} {:?}", found.get_port(), found.get_ssl_mode()), expected, "{url}");
        assert_eq!(config.findings, [], "{url}");
    }
}

#[test]
fn harmless_tls_parameters_of_libpq_are_ignored() {
    let query = "sslcompression=0&sslsni=1&sslcertmode=allow&ssl_min_protocol_version=TLSv1.2";
    for scheme in ["postgres", "postgresql+psycopg"] {
        let config = read(&format!("[store]\nurl = '{scheme}://db/x?{query}'")).unwrap();

        assert_eq!(config.findings, [], "{scheme}");
    }
}

#[test]
fn unsupported_settings_are_rejected_without_showing_the_password() {
    for (url, keys, expected) in [
        ("postgres://a:s3cr3t@one,two/x", "", "with one host"),
        ("postgres://a:s3cr3t@db/x?host=one,two", "", "with one host"),
        ("postgres://a:s3cr3t@db/x?channel_binding=require&sslmode=disable", "", "needs TLS"),
        ("postgres://a:s3cr3t@db/x?gssencmode=require", "", "not supported"),
        ("postgres://a:s3cr3t@db/x?sslMode=verify-full", "", "replace it with sslmode"),
        ("postgres://db/x?user=a%40b&sslMode=require", "", "a TLS parameter that consign cannot apply"),
        ("postgres://db/x?ssl_min_protocol_version=TLSv1.3", "", "cannot apply"),
        ("postgres://db/x?sslcrl=revoked.pem", "", "cannot apply"),
        ("postgres://db/x?sslcertmode=require", "", "cannot apply"),
        ("postgres://db/x?sslmode=s3cr3t", "", "set sslmode to disable"),
        ("postgres://db/x", "[[outbox]]\nurl = 'mysql://db/x'", "the same database engine"),
        ("postgres://db/x", "pooled = true\n[relay]\nlisten_channel = 'c'", "does not work through a pooler"),
        ("mysql://db/x", "[relay]\nlisten_channel = 'c'", "applies only to PostgreSQL"),
        ("mysql://db/x", "schema = 'shop'", "applies only to PostgreSQL"),
    ] {
        let found = error_messages(&format!("[store]\nurl = '{url}'\n{keys}"));

        assert!(
            matches!(&found[..], [only] if only.contains(expected) && !only.contains("s3cr3t")),
            "{found:?}"
        );
    }
}

#[test]
fn the_rest_of_a_password_in_the_query_is_never_named_as_a_parameter() {
    for scheme in ["postgres", "mysql", "jdbc:postgresql", "jdbc:mysql"] {
        for rest in ["s3cr3t=b", "s3cr3tssl=b", "b&s3cr3t", "b&s3cr3tssl=1"] {
            let text = format!("[store]\nurl = '{scheme}://db/x?password=a&{rest}'");

            let shown = read(&text).map_or_else(|error| error.to_string(), |it| format!("{:?}", it.findings));

            assert!(shown.contains("%26") && !shown.contains("s3cr3t"), "{text}: {shown}");
        }
    }
}

#[test]
fn a_shard_inherits_the_schema_and_the_pooler_setting() {
    let store = "[store]\nurl = 'postgres://db/x'\nschema = 'shop'\npooled = true";
    let config = read(&format!("{store}\n[[outbox]]\nurl = 'postgres://far/x?schema=own'")).unwrap();

    let shard = config.outboxes[0].database.as_ref().and_then(crate::Database::postgres_url).unwrap();
    assert_eq!(shard.expose(), "postgres://far/x?schema=own&pgbouncer=true");
}

/// `pgjdbc/pgjdbc#2439`.
#[test]
fn a_time_zone_in_the_options_of_a_url_is_reported() {
    let codes = |rest: &str| -> Vec<_> {
        let config = read(&format!("[store]\nurl = 'postgres://db/x{rest}")).unwrap();
        config.findings.iter().map(|finding| finding.code).collect()
    };

    assert_eq!(codes("?options=-c%20TimeZone%3DAsia/Tokyo'"), ["url-time-zone"]);
    assert_eq!(codes("'\ntime_zone = 'Asia/Tokyo'"), [""; 0]);
}
