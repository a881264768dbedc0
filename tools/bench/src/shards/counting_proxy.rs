//! A TCP proxy that counts the statements which a PostgreSQL server executes for its clients.
//!
//! The server ends each statement with one message, even if a query string has several statements. So the count
//! includes each BEGIN, SET and COMMIT, and needs no extension or privilege.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use consign_config::ConnectionUrl;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// CommandComplete, PortalSuspended and ErrorResponse. See "Message Formats" in the PostgreSQL manual.
const STATEMENT_ENDS: &[u8] = b"CsE";

/// Stops, and closes its connections, on drop.
pub(super) struct CountingProxy {
    port: u16,
    statements: Arc<AtomicU32>,
    _accepting: JoinSet<()>,
}

impl CountingProxy {
    /// Listens on a free loopback port, and forwards to the server's host and port.
    pub(super) async fn start(server: (String, u16)) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let statements = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&statements);
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                // The client reports the failure of its connection.
                while connections.try_join_next().is_some() {}
                connections.spawn(forward(client, server.clone(), Arc::clone(&counter)));
            }
        });
        Ok(Self { port, statements, _accepting: accepting })
    }

    /// Makes `url` connect through this proxy, without TLS.
    pub(super) fn redirect(&self, url: &mut ConnectionUrl) {
        url.host = Ipv4Addr::LOCALHOST.to_string();
        url.port = Some(self.port);
        url.query.retain(|(name, _)| name != "host" && name != "port" && !name.starts_with("ssl"));
        url.query.push(("sslmode".into(), "disable".into()));
    }

    /// Returns the number of statements since the last call.
    pub(super) fn take_count(&self) -> u32 {
        self.statements.swap(0, Ordering::Relaxed)
    }
}

async fn forward(mut client: TcpStream, server: (String, u16), statements: Arc<AtomicU32>) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let answers = async {
        let mut messages = Messages::default();
        let mut buffer = vec![0; 16 * 1024];
        loop {
            let length = from_server.read(&mut buffer).await?;
            if length == 0 {
                return Ok(());
            }
            statements.fetch_add(messages.count_statements(&buffer[..length]), Ordering::Relaxed);
            to_client.write_all(&buffer[..length]).await?;
        }
    };
    tokio::select! {
        ended = tokio::io::copy(&mut from_client, &mut to_server) => ended.map(drop),
        ended = answers => ended,
    }
}

/// The position in a server's messages. Each has a type byte, and then a 32-bit length that includes itself.
#[derive(Default)]
struct Messages {
    /// The part of the next header that has arrived.
    header: Vec<u8>,
    body_bytes_left: usize,
}

impl Messages {
    /// Advances over the next bytes, which may begin and end inside a message.
    fn count_statements(&mut self, mut bytes: &[u8]) -> u32 {
        let mut statements = 0;
        loop {
            let skipped = self.body_bytes_left.min(bytes.len());
            self.body_bytes_left -= skipped;
            let Some((&byte, rest)) = bytes[skipped..].split_first() else { return statements };
            bytes = rest;
            self.header.push(byte);
            if let Ok([kind, length @ ..]) = <[u8; 5]>::try_from(&self.header[..]) {
                statements += u32::from(STATEMENT_ENDS.contains(&kind));
                self.body_bytes_left = u32::from_be_bytes(length).saturating_sub(4) as usize;
                self.header.clear();
            }
        }
    }
}
