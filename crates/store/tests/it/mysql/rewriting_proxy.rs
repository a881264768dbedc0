//! A proxy that rewrites statements, so that the shared test server appears to be configured differently.

use std::sync::Arc;

use consign_store::mysql::Database;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::mysql::server::Bench;

/// Rewrites a statement, or returns `None` to leave it unchanged.
type Change = dyn Fn(&str) -> Option<String> + Send + Sync;

pub async fn database(
    bench: &Bench,
    change: impl Fn(&str) -> Option<String> + Send + Sync + 'static,
) -> Database {
    let mut options = bench.options();
    let (user, rest) = options.url.split_once('@').expect("a user in the url");
    let (upstream, name) = rest.split_once('/').expect("a database in the url");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("the listener starts");
    let upstream = upstream.to_owned();
    let url = format!("{user}@{address}/{name}");
    options.url = url;
    let change: Arc<Change> = Arc::new(change);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&upstream).await.expect("the server answers");
            tokio::spawn(relay(client, server, Arc::clone(&change)));
        }
    });
    Database::open(&options).expect("valid options")
}

/// Removes the comment with which consign begins a write.
fn without_tag(statement: &str) -> &str {
    let rest = statement.strip_prefix("/* consign ").and_then(|tagged| tagged.split_once(" */ "));
    rest.map_or(statement, |(_, rest)| rest)
}

async fn relay(client: TcpStream, server: TcpStream, change: Arc<Change>) {
    /// The command bytes of `COM_QUERY` and `COM_STMT_PREPARE`.
    const STATEMENTS: [u8; 2] = [3, 22];
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
    loop {
        // The packet header: three length bytes and a sequence number.
        let mut head = [0; 4];
        if from_client.read_exact(&mut head).await.is_err() {
            return;
        }
        let length = u32::from_le_bytes([head[0], head[1], head[2], 0]);
        let mut body = vec![0; usize::try_from(length).expect("24 bits")];
        if from_client.read_exact(&mut body).await.is_err() {
            return;
        }
        if let Some((&kind, text)) = body.split_first()
            && STATEMENTS.contains(&kind)
            && let Some(changed) = change(without_tag(&String::from_utf8_lossy(text)))
        {
            body = [&[kind], changed.as_bytes()].concat();
            let length = u32::try_from(body.len()).expect("the length fits").to_le_bytes();
            head[..3].copy_from_slice(&length[..3]);
        }
        if to_server.write_all(&[&head[..], &body].concat()).await.is_err() {
            return;
        }
    }
}
