//! A proxy that loses a database's reply to a commit, whether that is a COMMIT or a statement with autocommit.

use std::sync::Arc;

use consign_testkit::servers::{address, with_address};
use consign_testkit::sql::Sql;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    Forwarding,
    /// Each reply is forwarded only if this query still returns a row.
    Armed(String),
    Cut,
}

pub struct LostReply {
    /// The database's URL through the proxy.
    pub url: String,
    phase: Arc<watch::Sender<Phase>>,
    _accepting: JoinSet<()>,
}

impl LostReply {
    /// `sql` has direct connections to the database at `url`.
    pub async fn start(url: &str, sql: Sql) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = address(url);
        let url = with_address(url, listener.local_addr().unwrap());
        let phase = Arc::new(watch::Sender::new(Phase::Forwarding));
        let shared = Arc::clone(&phase);
        let mut accepting = JoinSet::new();
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(server).await.unwrap();
                connections.spawn(forward(client, server, sql.clone(), Arc::clone(&shared)));
            }
        });
        Self { url, phase, _accepting: accepting }
    }

    /// Cuts all open connections, before they forward another reply, as soon as `query` returns no row.
    pub fn cut_when_empty(&self, query: String) {
        self.phase.send_replace(Phase::Armed(query));
    }

    pub fn has_cut(&self) -> bool {
        *self.phase.borrow() == Phase::Cut
    }
}

async fn forward(mut client: TcpStream, mut server: TcpStream, sql: Sql, phase: Arc<watch::Sender<Phase>>) {
    client.set_nodelay(true).unwrap();
    server.set_nodelay(true).unwrap();
    let was_opened_after_cut = *phase.borrow() == Phase::Cut;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let replies = async {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from_server.read(&mut buffer).await {
            let now = phase.borrow().clone();
            let is_lost = match now {
                Phase::Forwarding => false,
                Phase::Armed(query) => sql.lines(&query).await.is_empty(),
                Phase::Cut => !was_opened_after_cut,
            };
            if is_lost {
                phase.send_replace(Phase::Cut);
                return;
            }
            if to_client.write_all(&buffer[..length]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        _ = copy(&mut from_client, &mut to_server) => {}
        () = replies => {}
    }
}
