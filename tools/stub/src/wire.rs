//! Minimal HTTP/1.1, written by hand because HTTP libraries cannot close a connection mid-exchange.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::ensure;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const BYTES_MAX: u64 = 2 << 20;

/// An HTTP request or response.
#[derive(Clone, Debug, Default)]
pub struct Message {
    pub head: String,
    pub body: String,
}

impl Message {
    pub(crate) async fn read(stream: &mut BufReader<TcpStream>) -> anyhow::Result<Self> {
        let mut message = Self::default();
        let mut stream = stream.take(BYTES_MAX);
        while !message.head.ends_with("\r\n\r\n") {
            ensure!(
                stream.read_line(&mut message.head).await? > 0,
                "connection closed before message completed"
            );
        }
        let length = message.header("content-length").parse().unwrap_or(0);
        ensure!(
            stream.take(length).read_to_string(&mut message.body).await? as u64 == length,
            "the body is shorter than its content-length"
        );
        Ok(message)
    }

    /// Returns a word of the first line. Index 1 is a request's path or a response's status.
    pub fn word(&self, index: usize) -> &str {
        self.head.split(' ').nth(index).unwrap_or_default()
    }

    /// Returns a header's value, or an empty string if the header is missing.
    pub fn header(&self, name: &str) -> &str {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(':'));
        headers.find(|(known, _)| known.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value.trim())
    }
}

/// Sends one JSON request without retries. `line` is the method and path, such as `POST /refunds`.
pub async fn send(to: SocketAddr, line: &str, key: &str, body: &str) -> anyhow::Result<Message> {
    let mut stream = TcpStream::connect(to).await?;
    let head =
        format!("{line} HTTP/1.1\r\nhost: {to}\r\nidempotency-key: {key}\r\ncontent-type: application/json");
    stream.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes()).await?;
    Message::read(&mut BufReader::new(stream)).await
}

pub async fn answer(stream: &mut TcpStream, status: u16, headers: &str, body: &str) -> anyhow::Result<()> {
    let answer = format!("HTTP/1.1 {status} Stub\r\n{headers}content-length: {}\r\n\r\n{body}", body.len());
    Ok(stream.write_all(answer.as_bytes()).await?)
}

/// Responds with 200 and repeats `piece` forever as the body.
pub async fn never_end(stream: &mut TcpStream, piece: &[u8], pause: Duration) -> anyhow::Result<()> {
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    loop {
        stream.write_all(piece).await?;
        tokio::time::sleep(pause).await;
    }
}
