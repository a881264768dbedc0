//! MySQL URLs, as the drivers of applications write them.

use consign_store::mysql::{Database, Options};

use crate::ConnectionUrl;
use crate::tests::{error_messages, read};

fn store(url: &str) -> String {
    format!("[store]\nurl = '{url}'\n")
}

/// Returns the TLS mode that sqlx gets.
fn mode_of(config: &str) -> String {
    let config = read(config).unwrap();
    let url = config.store.database.server_url().unwrap();
    // `consign init` writes the translated URL, so a second translation must not change it.
    assert_eq!(ConnectionUrl::parse(&url.expose(), |_| None).unwrap().query, url.query);

    let database = Database::open(&Options::new(url.expose())).unwrap();
    format!("{:?}", database.pool().connect_options().get_ssl_mode())
}

#[tokio::test]
async fn the_strictest_request_decides_the_tls_mode() {
    for (query, mode) in [
        ("sslaccept=strict", "VerifyIdentity"),
        (r#"ssl={"minVersion":"TLSv1.2"}"#, "VerifyIdentity"),
        (r#"ssl={"rejectUnauthorized":true,"verifyIdentity":false}"#, "VerifyCa"),
        ("tls=true", "VerifyIdentity"),
        ("SslMode=VerifyFull", "VerifyIdentity"),
        ("SslMode=VerifyCA", "VerifyCa"),
        ("sslverify=true", "VerifyIdentity"),
        ("ssl_verify_cert=True", "VerifyCa"),
        ("ssl_mode=REQUIRED", "Required"),
        ("useSSL=true&requireSSL=true&verifyServerCertificate=false", "Required"),
        // A request wins over a weaker mode or switch, in either order.
        ("ssl-mode=disabled&sslaccept=strict", "VerifyIdentity"),
        ("tls=true&sslmode=required", "VerifyIdentity"),
        ("sslMode=REQUIRED&verifyServerCertificate=true", "VerifyCa"),
        ("ssl-mode=verify_identity&ssl_verify_cert=true", "VerifyIdentity"),
        ("ssl-mode=verify_identity&sslMode=DISABLED&tls=skip-verify", "VerifyIdentity"),
        // An authority and `ssl=true` are only defaults.
        ("sslca=ca", "VerifyIdentity"),
        ("ssl_ca=ca", "VerifyIdentity"),
        ("ssl_ca=ca&ssl_verify_cert=false", "Required"),
        ("ssl_ca=ca&useSSL=false", "Preferred"),
        ("ssl-ca=ca&ssl-mode=required", "Required"),
        ("sslca=ca&ssl_mode=required", "Required"),
        ("sslcert=ca&sslaccept=accept_invalid_certs", "Required"),
        ("ssl=true", "VerifyIdentity"),
        ("ssl=true&ssl_verify_cert=false", "Required"),
        // A spelling that turns TLS on requires it.
        ("tls=skip-verify", "Required"),
        (r#"ssl={"rejectUnauthorized":false,"ciphers":"HIGH"}"#, "Required"),
        ("ssl=true&sslaccept=accept_invalid_certs", "Required"),
        // The system's authorities must not vouch for any name beside a named authority.
        ("ssl-mode=verify_ca&ssl-ca=ca", "VerifyIdentity"),
        ("ssl_ca=ca&ssl_check_hostname=false", "VerifyIdentity"),
        // sqlx's own parameters keep their meaning.
        ("ssl-mode=verify_identity&sslmode=disabled", "Disabled"),
        ("sslcert=client&sslkey=key&tls-sni-servername=db.example", "Preferred"),
    ] {
        assert_eq!(mode_of(&store(&format!("mysql://db/x?{query}"))), mode, "{query}");
    }
}

#[tokio::test]
async fn the_named_driver_and_the_keys_of_the_store_decide_the_tls_mode() {
    for (url, keys, mode) in [
        ("mysql://db/x?useSSL=true", "", "Required"),
        ("mariadb://db/x?useSsl=true", "", "VerifyIdentity"),
        ("mariadb://db/x?useSsl=true&trustServerCertificate=true", "", "Required"),
        ("jdbc:mysql://db/x?sslMode=REQUIRED&verifyServerCertificate=true", "", "Required"),
        ("jdbc:mysql://db/x?password=p&sslaccept=strict", "", "VerifyIdentity"),
        ("mysql+pymysql://db/x?ssl_disabled=true&ssl_verify_cert=true", "", "VerifyCa"),
        ("mysql+mysqldb://db/x?ssl_mode=REQUIRED&ssl_ca=ca", "", "Required"),
        ("mysql://db/x?sslaccept=strict&sslcert=ca", "tls = 'off'", "Disabled"),
        ("mysql://db/x?tls=skip-verify", "tls = 'verified'", "VerifyIdentity"),
    ] {
        assert_eq!(mode_of(&(store(url) + keys)), mode, "{url}");
    }
}

#[tokio::test]
async fn a_public_host_is_verified_unless_a_weaker_mode_is_stated() {
    for (scheme, query, keys, mode) in [
        ("mysql", "", "", "VerifyIdentity"),
        ("mysql", "useSSL=true", "", "VerifyIdentity"),
        ("jdbc:mysql", "", "", "VerifyIdentity"),
        ("jdbc:mysql", "useSSL=true&requireSSL=true", "", "VerifyIdentity"),
        ("mysql+pymysql", "ssl_cert=client&ssl_key=key", "", "VerifyIdentity"),
        ("mysql", "", "tls = 'off'", "Disabled"),
        ("mysql", "useSSL=true", "tls = 'off'", "Disabled"),
        ("mysql", "ssl-mode=preferred", "", "Preferred"),
        ("mysql", "ssl-mode=required&useSSL=true", "", "Required"),
        ("mysql", "tls=skip-verify", "", "Required"),
        ("mysql", "useSSL=false", "", "Preferred"),
        ("mysql", "sslMode=PREFERRED", "", "Preferred"),
        ("mysql", "ssl_check_hostname=false", "", "VerifyCa"),
        ("mysql", "socket=/run/mysqld.sock", "", "Preferred"),
        ("jdbc:mysql", "useSSL=false", "", "Disabled"),
        ("jdbc:mysql", "useSSL=true&verifyServerCertificate=false", "", "Required"),
        ("jdbc:mysql", "verifyServerCertificate=false", "", "Preferred"),
    ] {
        let config = store(&format!("{scheme}://db.example.com/x?{query}")) + keys;

        assert_eq!(mode_of(&config), mode, "{config}");
        assert_eq!(read(&config).unwrap().findings, [], "{config}");
    }
}

#[tokio::test]
async fn a_parameter_that_relaxes_tls_is_ignored_and_reported() {
    for query in [
        "useSSL=false",
        "sslMode=DISABLED",
        "SslMode=None",
        "ssl_mode=preferred",
        "ssl=0",
        "ssl_ca=",
        "tls=false",
        "tls=preferred",
        "tls-skip-verify",
        "x-tls-insecure-skip-verify=true",
        "ssl_disabled=True",
        "ssl_verify_identity=false",
        "sslverify=false",
        "requireSSL=false",
        "trustServerCertificate=true",
        "disableSslHostnameVerification=true",
    ] {
        let config = store(&format!("mysql://db/x?{query}"));
        let verified = store(&format!("mysql://db/x?ssl-mode=verify_identity&{query}"));

        assert_eq!([mode_of(&config), mode_of(&verified)], ["Preferred", "VerifyIdentity"], "{query}");
        let codes: Vec<_> = read(&config).unwrap().findings.iter().map(|finding| finding.code).collect();
        assert_eq!(codes, ["url-key-unknown"], "{query}");
    }
}

#[test]
fn other_tls_parameters_are_rejected_without_showing_a_secret() {
    for (query, expected) in [
        ("sslidentity=client.p12&sslpassword=s3cr3t", "\"sslidentity\""),
        ("tls=s3cr3t", "\"tls\""),
        ("sslaccept=s3cr3t", "\"sslaccept\""),
        ("ssl_mode=s3cr3t", "\"ssl_mode\""),
        (r#"ssl={"key":"s3cr3t"}"#, "\"ssl\""),
        ("ssl={rejectUnauthorized:true}", "\"ssl\""),
        ("ssl-verify-server-cert", "\"ssl-verify-server-cert\""),
        ("ssl_capath=/certs", "\"ssl_capath\""),
        ("fallbackToSystemTrustStore=false", "\"fallbackToSystemTrustStore\""),
        ("password=a&ssls3cr3t=b", "%26"),
        ("ssls3cr3t=b@other", "%3F"),
    ] {
        let found = error_messages(&store(&format!("mysql://app@db/x?{query}")));

        let [only] = &found[..] else { panic!("{query}: {found:?}") };
        assert!(only.contains("cannot apply") && only.contains(expected), "{only}");
        assert!(!only.contains("s3cr3t"), "{only}");
    }
}

#[test]
fn files_get_the_names_that_the_driver_knows() {
    for (query, expected) in [
        ("sslcert=ca&sslaccept=strict", "ssl-ca=ca&ssl-mode=verify_identity"),
        ("sslcert=client&sslkey=key", "sslcert=client&sslkey=key"),
        ("ssl_cert=client&ssl_key=key", "ssl-cert=client&ssl-key=key"),
        ("ssl-ca=own&SslCa=other", "ssl-ca=other&ssl-ca=own&ssl-mode=verify_ca"),
    ] {
        let url = ConnectionUrl::parse(&format!("mysql://db/x?{query}"), |_| None).unwrap();

        assert_eq!(url.expose(), format!("mysql://db/x?{expected}"));
    }
}

/// JDBC's rules for the login would change the account of a plain URL, or reject its name.
#[test]
fn a_plain_url_keeps_its_login() {
    let text = "mysql://cn%3Dapp:one@db/a%3Db?user=other&password=two&unix_socket=file";

    let url = ConnectionUrl::parse(&format!("{text}&tls=true"), |_| None).unwrap();

    assert_eq!(url.expose(), format!("{text}&ssl-mode=verify_identity"));
}

#[test]
fn a_time_zone_in_the_url_is_reported_until_it_is_a_key() {
    let codes =
        |config: &str| -> Vec<_> { read(config).unwrap().findings.iter().map(|it| it.code).collect() };

    for url in ["mysql://db/x?timezone=%2B08:00", "mysql+pymysql://db/x?time-zone=UTC"] {
        assert_eq!(codes(&store(url)), ["url-time-zone"], "{url}");
    }
    assert!(codes(&(store("mysql://db/x") + "time_zone = '+08:00'")).is_empty());
}
