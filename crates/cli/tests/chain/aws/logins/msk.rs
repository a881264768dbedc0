//! IAM logins to MSK. No installable broker verifies a token, so a gateway performs TLS and SASL as MSK does, and then
//! forwards the connection to a real Kafka node.

use std::io;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use consign_testkit::servers::advertising;
use consign_testkit::waiting::PATIENCE;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;

use super::create_acceptor;
use crate::aws::assert_dummy_credentials;
use crate::harness::child::DEBUG_LOG;
use crate::harness::{Broker, Child, Deployment, assert_contains};

async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    let length = u32::try_from(frame.len()).unwrap();
    stream.write_all(&[&length.to_be_bytes(), frame].concat()).await
}

/// Serves one connection, and sends its token to `tokens`. See "SASL Authentication Sequence" in Kafka's protocol.
async fn serve(
    client: TcpStream,
    acceptor: TlsAcceptor,
    node: SocketAddr,
    tokens: mpsc::UnboundedSender<String>,
) -> io::Result<()> {
    let mut client = acceptor.accept(client).await?;
    let mut node = TcpStream::connect(node).await?;
    loop {
        let request = read_frame(&mut client).await?;
        let correlation_id = &request[4..8];
        // A request begins with the key and the version of its API.
        match request[..4] {
            // ApiVersions
            [0, 18, _, _] => {
                write_frame(&mut node, &request).await?;
                write_frame(&mut client, &read_frame(&mut node).await?).await?;
            }
            // SaslHandshake. The response has no error, and lists one mechanism.
            [0, 17, 0, 1] if request.ends_with(b"OAUTHBEARER") => {
                write_frame(&mut client, &[correlation_id, b"\0\0\0\0\0\x01\0\x0bOAUTHBEARER"].concat())
                    .await?;
            }
            // SaslAuthenticate. The response has no error, message, bytes or session lifetime.
            [0, 36, 0, 1] => {
                let text = String::from_utf8_lossy(&request);
                let token = text.split('\x01').find_map(|pair| pair.strip_prefix("auth=Bearer "));
                tokens.send(token.ok_or(io::ErrorKind::InvalidData)?.to_owned()).map_err(io::Error::other)?;
                write_frame(&mut client, &[correlation_id, b"\0\0\xff\xff", &[0; 12]].concat()).await?;
                return tokio::io::copy_bidirectional(&mut client, &mut node).await.map(drop);
            }
            _ => return Err(io::ErrorKind::PermissionDenied.into()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, Kafka, openssl, and the dummy credentials of SQS"]
async fn the_relay_and_the_consumers_log_in_with_an_iam_token() {
    assert_dummy_credentials();
    let deployment = Deployment::kafka_example(&[]).await;
    // This login cannot create topics, so a first run without it does.
    let mut setup = Child::monitored("run", &deployment.config, &[]);
    setup.until_started().await;
    setup.drain(PATIENCE).await;
    let acceptor = create_acceptor(&deployment, "msk");
    let gateway = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = gateway.local_addr().unwrap();
    let node = advertising(&Broker::Kafka.url(), address.port()).await;
    let (sender, mut tokens) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Ok((client, _)) = gateway.accept().await {
            tokio::spawn(serve(client, acceptor.clone(), node, sender.clone()));
        }
    });
    let plain = format!("url = \"{}\"", Broker::Kafka.url());
    let iam = format!("url = 'kafkas://{address}'\ntls_ca_file = 'msk.pem'\naws_iam_region = 'eu-west-1'");
    let text = std::fs::read_to_string(&deployment.config).unwrap();
    deployment.write_config(&text.replace(&plain, &iam).replace("on_start = true", "on_start = false"));

    let mut program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment
        .run(
            r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
           VALUES ('e-1', 1, 'OrderPaid', '{"orderId":1,"userId":7,"amount":5}')"#,
        )
        .await;

    deployment.until(PATIENCE, "SELECT SUM(points) FROM points_account", 5).await;
    program.drain(PATIENCE).await;
    assert!(tokens.len() >= 2, "the producer and the consumers must log in");
    while let Ok(token) = tokens.try_recv() {
        let url = String::from_utf8(URL_SAFE_NO_PAD.decode(&token).unwrap()).unwrap();
        let start = "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect&";
        assert_contains(&url, &[start, "X-Amz-Credential=test%2F", "%2Feu-west-1%2Fkafka-cluster%2F"]);
        assert!(!program.log().contains(&token), "{}", program.log());
    }
}
