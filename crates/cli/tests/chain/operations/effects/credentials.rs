//! Security of HTTP calls: the address allowlist, mutual TLS, proxies and secret rotation.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use consign_conformance::waiting::eventually;
use consign_stub::{Message, Stub};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, server::WebPkiClientVerifier};

use super::{FOLLOW_UPS, provider, request};
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};

const FILES: &str =
    "tls_ca_file = 'own.pem'\ntls_client_cert_file = 'own.pem'\ntls_client_key_file = 'own.key'";

/// Starts a mutual TLS proxy for `localhost` and `pay.test` in front of the stub, and returns its port.
async fn front(stub: &Stub, folder: &Path) -> u16 {
    let making = "req -x509 -newkey ed25519 -nodes -keyout own.key -out own.pem -subj /CN=test \
                  -addext subjectAltName=DNS:localhost,DNS:pay.test -addext basicConstraints=CA:FALSE -config /dev/null";
    assert!(
        Command::new("openssl")
            .args(making.split(' '))
            .current_dir(folder)
            .output()
            .unwrap()
            .status
            .success()
    );
    let certificate = CertificateDer::from_pem_file(folder.join("own.pem")).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).unwrap();
    let config = ServerConfig::builder()
        .with_client_cert_verifier(WebPkiClientVerifier::builder(roots.into()).build().unwrap());
    let config = config
        .with_single_cert(vec![certificate], PrivateKeyDer::from_pem_file(folder.join("own.key")).unwrap())
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let behind = stub.address;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepting = acceptor.accept(stream).into_fallible();
            tokio::spawn(async move {
                match accepting.await {
                    Ok(mut client) => {
                        tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(behind).await?)
                            .await
                            .map(drop)
                    }
                    // Keep reading, because a TCP reset could reach the client before the TLS alert.
                    Err((_, mut client)) => {
                        tokio::io::copy(&mut client, &mut tokio::io::sink()).await.map(drop)
                    }
                }
            });
        }
    });
    port
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn requests_go_only_to_allowed_hosts_and_use_rotated_secrets() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let stub = provider(&deployment).await;
    let folder = deployment.config.parent().unwrap();
    let port = front(&stub, folder).await;
    let write = |file, text: &str| std::fs::write(folder.join(file), text).unwrap();
    write("auth", "Bearer s3cret-1\n");
    write("old", &format!("whsec_{}", "A".repeat(32)));
    write("new", &format!("whsec_{}", "B".repeat(32)));
    let secured =
        format!("https://localhost:{port}/messages'\n{FILES}\nauth_file = 'auth'\nsigning_files = ['old']");
    deployment.copy_config("consign.toml", |text| {
        text.replacen(&format!("http://{}/messages'", stub.address), &secured, 1)
    });
    request(&deployment, "blind", 1, &[]).await;

    for (right, wrong, reason, doctor_sees) in [
        ("['127.0.0.1']", "['10.0.0.0/8']", "is not public", true),
        ("//localhost", "//127.0.0.1", "not valid for name", true),
        (FILES, "tls_ca_file = 'own.pem'", "nothing was sent%tls_client_cert_file", false),
    ] {
        let config = deployment.copy_config("wrong.toml", |text| text.replace(right, wrong));
        let relay = Child::start("relay", &config, &[]);
        deployment
            .until(
                WAIT_LIMIT,
                &format!("SELECT COUNT(*) > 0 FROM consign_attempt WHERE detail LIKE '%{reason}%'"),
                1,
            )
            .await;
        drain(relay).await;
        assert_eq!(
            run_command(&["doctor", "--json"], &config).stdout.contains("provider-unavailable"),
            doctor_sees,
            "{reason}"
        );
    }
    assert_eq!(stub.requests(1).0, 0);
    assert!(!run_command(&["doctor", "--json"], &deployment.config).stdout.contains("provider-unavailable"));

    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 1).await;
    write("auth", "Bearer s3cret-2\n");
    deployment.copy_config("consign.toml", |text| text.replace("['old']", "['new', 'old']"));
    relay.send_sighup();
    eventually(WAIT_LIMIT, || async { relay.log().matches("reloaded credentials").count() == 3 }).await;
    request(&deployment, "blind", 2, &[]).await;
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 2).await;

    for order in [1_u8, 2] {
        let seen = Message { head: stub.requests(order.into()).1, body: String::new() };
        assert_eq!(seen.header("authorization"), format!("Bearer s3cret-{order}"));
        assert_eq!(seen.header("webhook-signature").matches("v1,").count(), usize::from(order));
    }
    assert!(!relay.log().contains("s3cret"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn the_relay_and_doctor_reach_a_provider_through_the_proxy_of_the_environment() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let stub = provider(&deployment).await;
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = front(&stub, deployment.config.parent().unwrap()).await;
    let address = proxy.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(async move {
                let mut client = BufReader::new(client);
                let mut head = String::new();
                while client.read_line(&mut head).await? > 2 {}
                client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
                tokio::io::copy_bidirectional(
                    &mut client,
                    &mut TcpStream::connect(("127.0.0.1", port)).await?,
                )
                .await
            });
        }
    });
    let tunnelled = format!("https://pay.test/messages'\n{FILES}\nproxy = 'trusted'");
    deployment.copy_config("consign.toml", |text| {
        text.replacen(&format!("http://{}/messages'", stub.address), &tunnelled, 1)
    });
    let environment = [("https_proxy", &*format!("me:s3cret@{address}")), ("no_proxy", "other.test")];
    request(&deployment, "blind", 1, &[]).await;

    let mut doctor = Child::with_arguments(&["doctor", "--json"], &deployment.config, &environment);
    doctor.wait(WAIT_LIMIT).await;
    let relay = Child::start("relay", &deployment.config, &environment);
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 1).await;

    let shown = doctor.log() + &relay.log();
    assert!(
        shown.contains(&format!("proxy {address} of https_proxy accepts")) && !shown.contains("s3cret"),
        "{shown}"
    );
    assert!(!stub.requests(1).1.to_lowercase().contains("proxy-authorization"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn a_renewed_certificate_and_a_new_token_are_used_without_a_signal() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let stub = provider(&deployment).await;
    let folder = deployment.config.parent().unwrap();
    let renewed = tempfile::tempdir().unwrap();
    front(&stub, folder).await;
    let port = front(&stub, renewed.path()).await;
    std::fs::write(folder.join("auth"), "Bearer old").unwrap();
    let secured = format!("https://localhost:{port}/messages'\n{FILES}\nauth_file = 'auth'");
    deployment.copy_config("consign.toml", |text| {
        text.replacen(&format!("http://{}/messages'", stub.address), &secured, 1)
    });
    request(&deployment, "blind", 1, &[]).await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) > 0 FROM consign_attempt WHERE detail LIKE '%certificate%'", 1)
        .await;

    std::fs::write(folder.join("auth"), "Bearer new").unwrap();
    relay.until_logged(WAIT_LIMIT, "reloaded credentials").await;
    for file in ["own.pem", "own.key"] {
        std::fs::copy(renewed.path().join(file), folder.join(file)).unwrap();
    }

    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 1).await;
    assert_eq!(
        Message { head: stub.requests(1).1, body: String::new() }.header("authorization"),
        "Bearer new"
    );
}
