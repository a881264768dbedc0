//! Finds and controls the servers that `cargo xtask services` runs.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::process::Command;
use std::str::FromStr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::process::output;
use crate::proxy::Proxy;

/// Returns an environment variable that `cargo xtask test` sets, such as `CONSIGN_TEST_MYSQL_URL`.
pub fn environment(name: &str) -> String {
    // The runner compares this list with the servers that the test's `ignore` reason names.
    if let Some(path) = std::env::var_os("CONSIGN_TEST_READ_LOG") {
        let log = File::options().append(true).create(true).open(path);
        let _ = log.and_then(|mut log| log.write_all(format!("{name}\n").as_bytes()));
    }
    std::env::var(name).unwrap_or_else(|_| {
        panic!(
            "{name} is not set: name the server in the test's `ignore` reason and run `cargo xtask test FILTER`, or \
             export the output of `cargo xtask services urls`"
        )
    })
}

/// Returns whether this is `cargo xtask test --full`, which has larger sizes and several versions of some servers.
pub fn is_full_run() -> bool {
    std::env::var("CONSIGN_TEST_FULL").is_ok_and(|value| value == "1")
}

/// Returns the variables that hold the URLs of this run's RabbitMQ servers, oldest version first.
pub fn rabbitmq_variables() -> &'static [&'static str] {
    if is_full_run() {
        &["CONSIGN_TEST_RABBITMQ_URL", "CONSIGN_TEST_RABBITMQ4_URL", "CONSIGN_TEST_RABBITMQ43_URL"]
    } else {
        &["CONSIGN_TEST_RABBITMQ4_URL"]
    }
}

/// Parses the value of [`environment`], usually into a client's connection options.
pub fn parsed<T: FromStr<Err: Display>>(name: &str) -> T {
    environment(name).parse().unwrap_or_else(|error| panic!("{name} is invalid: {error}"))
}

/// Runs `cargo xtask services` with additional environment `variables` and returns its standard output.
pub fn services(arguments: &[&str], variables: &[(&str, &str)]) -> io::Result<String> {
    let xtask = std::env::var_os("CONSIGN_XTASK")
        .ok_or_else(|| io::Error::other("CONSIGN_XTASK is not set: run this test with `cargo xtask test`"))?;
    output(Command::new(xtask).arg("services").args(arguments).envs(variables.iter().copied()))
}

/// Splits a URL into the text before `host:port`, `host:port` itself, and the rest.
fn split(url: &str) -> (&str, &str, &str) {
    let start = url.rfind('@').map(|at| at + 1).or_else(|| url.find("//").map(|at| at + 2)).unwrap_or(0);
    let end = url[start..].find(['/', '?']).map_or(url.len(), |length| start + length);
    (&url[..start], &url[start..end], &url[end..])
}

/// Resolves the host and port of a URL, preferring IPv4 because the test servers listen there.
pub fn address(url: &str) -> SocketAddr {
    let host = split(url).1;
    let found = host.to_socket_addrs().ok().and_then(|found| found.min_by_key(SocketAddr::is_ipv6));
    found.unwrap_or_else(|| panic!("cannot resolve {host}"))
}

/// Replaces the `host:port` of a URL.
pub fn with_address(url: &str, address: impl Display) -> String {
    let (before, _, after) = split(url);
    format!("{before}{address}{after}")
}

/// Replaces the database name in a MySQL or PostgreSQL URL.
pub fn with_database(url: &str, name: &str) -> String {
    let (before, host, _) = split(url);
    format!("{before}{host}/{name}")
}

/// Starts a proxy in front of the server at `url`. Returns the proxy and the URL that connects through it.
pub async fn proxied(url: &str) -> (Proxy, String) {
    let proxy = Proxy::start(address(url)).await.expect("cannot start the proxy");
    if url.starts_with("kafka://") {
        proxy.lead_to(advertising(url, proxy.address().port()).await);
    }
    let through = with_address(url, proxy.address());
    (proxy, through)
}

/// Forwards to the single Kafka node at `url`, and replaces its port with `port` in every response. A client
/// would otherwise bypass the proxy, because it connects to the address that the node advertises.
pub async fn advertising(url: &str, port: u16) -> SocketAddr {
    let node = address(url);
    // Every response encodes an address as the host, directly followed by the port in four bytes.
    let host = split(url).1.split(':').next().unwrap_or_default().as_bytes();
    let [old, new] = [node.port(), port].map(|port| [host, &u32::from(port).to_be_bytes()].concat());
    rewriting(node, old, new).await
}

/// Forwards to a server whose responses begin with their length in four bytes, and replaces `old` with `new` in them.
pub async fn rewriting(node: SocketAddr, old: Vec<u8>, new: Vec<u8>) -> SocketAddr {
    assert_eq!(old.len(), new.len(), "the length of a response must not change");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("no free port");
    let local = listener.local_addr().expect("a listener has an address");
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(rewrite(client, node, old.clone(), new.clone()));
        }
    });
    local
}

async fn rewrite(mut client: TcpStream, node: SocketAddr, old: Vec<u8>, new: Vec<u8>) -> io::Result<()> {
    let mut server = TcpStream::connect(node).await?;
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let responses = async {
        loop {
            let mut frame = read_frame(&mut from_server).await?;
            while let Some(at) = frame.windows(old.len()).position(|window| window == old) {
                frame[at..at + new.len()].copy_from_slice(&new);
            }
            to_client.write_all(&frame).await?;
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut from_client, &mut to_server) => copied.map(drop),
        ended = responses => ended,
    }
}

/// Reads a message that begins with its length in four bytes. The result includes those bytes.
pub(crate) async fn read_frame(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    if from.take(length.into()).read_to_end(&mut frame).await? < length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(frame)
}

/// Returns a loopback port that refuses connections. No other test can take it before this process exits.
pub fn closed_port() -> u16 {
    // The client's end of an open connection holds the port.
    let reserve = || -> io::Result<u16> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let client = std::net::TcpStream::connect(listener.local_addr()?)?;
        let port = client.local_addr()?.port();
        std::mem::forget((client, listener.accept()?));
        Ok(port)
    };
    reserve().expect("no free port")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_port_refuses_connections_and_stays_taken() {
        let address = SocketAddr::from(([127, 0, 0, 1], closed_port()));

        let connected = std::net::TcpStream::connect(address);
        let bound = tokio::net::TcpSocket::new_v4().unwrap().bind(address);

        assert_eq!(connected.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(bound.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn with_address_keeps_the_rest_of_the_url() {
        assert_eq!(
            with_address("amqp://guest:guest@127.0.0.1:28074/%2f", "h:4"),
            "amqp://guest:guest@h:4/%2f"
        );
        assert_eq!(with_address("mysql://root@127.0.0.1:28006/mysql", "h:4"), "mysql://root@h:4/mysql");
        assert_eq!(with_address("rocketmq://127.0.0.1:8081?a=b", "h:4"), "rocketmq://h:4?a=b");
    }
}
