//! IAM logins to RDS. No installable server verifies a token, so a mock asks for the password as RDS does: in clear
//! text, inside TLS. The broker's tests compare the tokens with those of botocore.

#[cfg(feature = "kafka")]
mod msk;

use std::io;
use std::process::Command;
use std::sync::Arc;

use consign_testkit::waiting::PATIENCE;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};

use super::assert_dummy_credentials;
use crate::harness::child::DEBUG_LOG;
use crate::harness::{Broker, Child, Deployment, assert_contains};

/// Writes a self-signed certificate for this machine to `NAME.pem`, and returns an acceptor that presents it.
fn create_acceptor(deployment: &Deployment, name: &str) -> TlsAcceptor {
    let folder = deployment.folder.path();
    let arguments = format!(
        "req -x509 -newkey ed25519 -nodes -keyout {name}.key -out {name}.pem -subj /CN={name} \
         -addext subjectAltName=DNS:localhost,IP:127.0.0.1 -addext basicConstraints=CA:FALSE -config /dev/null"
    );
    let output = Command::new("openssl").args(arguments.split(' ')).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let certificate = CertificateDer::from_pem_file(folder.join(format!("{name}.pem"))).unwrap();
    let key = PrivateKeyDer::from_pem_file(folder.join(format!("{name}.key"))).unwrap();
    let config = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![certificate], key);
    TlsAcceptor::from(Arc::new(config.unwrap()))
}

/// Reads a PostgreSQL message after its type. The length includes its own four bytes.
async fn read_message(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut body = vec![0; stream.read_u32().await? as usize - 4];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

/// See "Message Flow" in PostgreSQL's protocol: SSLRequest, StartupMessage and AuthenticationCleartextPassword.
async fn ask_as_postgres(mut stream: TcpStream, acceptor: &TlsAcceptor) -> io::Result<Vec<u8>> {
    read_message(&mut stream).await?;
    stream.write_all(b"S").await?;
    let mut stream = acceptor.accept(stream).await?;
    read_message(&mut stream).await?;
    stream.write_all(b"R\0\0\0\x08\0\0\0\x03").await?;
    assert_eq!(stream.read_u8().await?, b'p');
    read_message(&mut stream).await
}

/// Reads a MySQL packet. Its header has three bytes of length and a sequence number.
async fn read_packet(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut body = vec![0; (stream.read_u32_le().await? & 0x00ff_ffff) as usize];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

async fn write_packet(stream: &mut (impl AsyncWrite + Unpin), sequence: u32, body: &[u8]) -> io::Result<()> {
    let header = (sequence << 24) | u32::try_from(body.len()).unwrap();
    stream.write_all(&[&header.to_le_bytes(), body].concat()).await
}

/// See "Connection Phase" in MySQL's protocol: HandshakeV10, SSLRequest, HandshakeResponse and AuthSwitchRequest.
async fn ask_as_mysql(mut stream: TcpStream, acceptor: &TlsAcceptor) -> io::Result<Vec<u8>> {
    let greeting: [&[u8]; 6] = [
        b"\x0a8.4.0\0\x01\0\0\0",        // protocol, version and connection id
        b"12345678\0",                   // the first part of the nonce
        b"\xff\xff\x2d\x02\0\x0f\0\x15", // capabilities with TLS and plugins, collation, status and nonce length
        &[0; 10],
        b"123456789012\0",
        b"mysql_native_password\0",
    ];
    write_packet(&mut stream, 0, &greeting.concat()).await?;
    read_packet(&mut stream).await?;
    let mut stream = acceptor.accept(stream).await?;
    read_packet(&mut stream).await?;
    write_packet(&mut stream, 3, b"\xfemysql_clear_password\0").await?;
    read_packet(&mut stream).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl, and the dummy credentials of SQS"]
async fn a_database_gets_a_current_token_only_over_verified_tls() {
    assert_dummy_credentials();
    for scheme in ["postgres", "mysql"] {
        let deployment = Deployment::on_sqlite(Broker::Embedded);
        let trusted = create_acceptor(&deployment, "rds");
        let untrusted = create_acceptor(&deployment, "other");
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        deployment.write_config(&format!(
            "route = [{{ event_type = '*', destination = 'main' }}]
             destination.main = {{ type = 'embedded', path = 'queue.db' }}
             [store]
             url = '{scheme}://app@localhost:{port}/shop'
             tls_ca_file = 'rds.pem'
             aws_iam_region = 'eu-west-1'"
        ));
        let relay = Child::start("relay", &deployment.config, DEBUG_LOG);
        let ask = async |acceptor| {
            let asking = async {
                let (stream, _) = listener.accept().await?;
                match scheme {
                    "postgres" => ask_as_postgres(stream, acceptor).await,
                    _ => ask_as_mysql(stream, acceptor).await,
                }
            };
            let password = timeout(PATIENCE, asking).await.unwrap_or_else(|_| panic!("{}", relay.log()));
            password.map(|bytes| String::from_utf8(bytes).unwrap())
        };

        let token = ask(&trusted).await.unwrap();

        let start = format!("localhost:{port}/?Action=connect&DBUser=app&");
        assert_contains(&token, &[&start, "X-Amz-Credential=test%2F", "%2Feu-west-1%2Frds-db%2F"]);
        let renewal = async { while ask(&trusted).await.unwrap() == token {} };
        timeout(PATIENCE, renewal).await.expect("a later connection has a new token");
        assert!(ask(&untrusted).await.is_err(), "{scheme}: the TLS handshake must fail");
        assert!(!relay.log().contains("X-Amz-Signature"), "{}", relay.log());
    }
}
