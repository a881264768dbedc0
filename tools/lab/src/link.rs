//! A link to the broker that can lose messages: a TCP proxy for a server, or a write lock for a queue file.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use sqlx::sqlite::SqlitePoolOptions;
use sqlx::{Sqlite, Transaction};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::process::Process;
use super::record::{Action, Actor};
use super::sandbox::Broker;

pub struct Link<'a> {
    process: &'a Process,
    kind: Kind,
}

enum Kind {
    Proxy(Proxy),
    /// Simulates another process that holds the file's write lock for a long time.
    Lock(Option<Transaction<'static, Sqlite>>),
}

impl<'a> Link<'a> {
    pub async fn open(process: &'a Process) -> anyhow::Result<Self> {
        let kind = match &process.sandbox.broker {
            Broker::File(_) => Kind::Lock(None),
            Broker::RabbitMq(_) => {
                let options = process.sandbox.rabbitmq()?;
                Kind::Proxy(Proxy::start(options.host.clone(), options.port).await?)
            }
            Broker::RocketMq(cluster) => {
                let (host, port) = cluster.first_proxy()?;
                Kind::Proxy(Proxy::start(host, port).await?)
            }
            Broker::Kafka(_) => anyhow::bail!("Kafka's clients would bypass a proxy"),
        };
        Ok(Self { process, kind })
    }

    /// Returns the proxy's port, or `None` for the embedded queue.
    pub const fn port(&self) -> Option<u16> {
        match &self.kind {
            Kind::Proxy(proxy) => Some(proxy.port),
            Kind::Lock(_) => None,
        }
    }

    /// Starts dropping traffic silently.
    pub async fn drop_traffic(&mut self) -> anyhow::Result<()> {
        match &mut self.kind {
            Kind::Proxy(proxy) => proxy.state.send_modify(|state| state.dropping = true),
            Kind::Lock(held) => {
                let Broker::File(path) = &self.process.sandbox.broker else {
                    unreachable!("only the embedded queue uses a lock")
                };
                let url = format!("sqlite:{}", path.display());
                let pool = SqlitePoolOptions::new().max_connections(1).connect(&url).await?;
                *held = Some(pool.begin_with("BEGIN IMMEDIATE").await?);
            }
        }
        self.process.record(Actor::Operator, Action::LinkDropping, None);
        Ok(())
    }

    /// Resets the affected connections and lets traffic pass again.
    pub async fn restore(&mut self) -> anyhow::Result<()> {
        match &mut self.kind {
            Kind::Proxy(proxy) => {
                proxy.state.send_modify(|state| *state = State { dropping: false, cuts: state.cuts + 1 });
                self.process.record(Actor::Operator, Action::LinkReset, None);
            }
            Kind::Lock(held) => {
                if let Some(held) = held.take() {
                    held.rollback().await?;
                }
            }
        }
        self.process.record(Actor::Operator, Action::LinkRestored, None);
        Ok(())
    }
}

#[derive(Clone, Copy, Default)]
struct State {
    dropping: bool,
    cuts: u32,
}

struct Proxy {
    port: u16,
    state: Arc<watch::Sender<State>>,
}

impl Proxy {
    async fn start(host: String, upstream: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.context("cannot listen on a local port")?;
        let port = listener.local_addr()?.port();
        let state = Arc::new(watch::Sender::new(State::default()));
        let states = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let Ok(server) = TcpStream::connect((host.as_str(), upstream)).await else { continue };
                tokio::spawn(carry(client, server, states.subscribe()));
            }
        });
        Ok(Self { port, state })
    }
}

async fn carry(client: TcpStream, server: TcpStream, mut state: watch::Receiver<State>) {
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let cuts = state.borrow_and_update().cuts;
    let flowing = state.clone();
    tokio::select! {
        () = pump(from_client, to_server, Some(flowing)) => {}
        () = pump(from_server, to_client, None) => {}
        // An error means that the lab is shutting down.
        _ = state.wait_for(|state| state.cuts != cuts) => {}
    }
}

/// Copies bytes until either end closes. Keeps reading while dropping, so that the sender notices nothing.
async fn pump(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, state: Option<watch::Receiver<State>>) {
    let mut chunk = vec![0; 16 * 1024];
    while let Ok(length @ 1..) = from.read(&mut chunk).await {
        let dropping = state.as_ref().is_some_and(|state| state.borrow().dropping);
        if !dropping && to.write_all(&chunk[..length]).await.is_err() {
            return;
        }
    }
}

/// How long the naive code waits for the broker's reply.
pub const TIMEOUT: Duration = Duration::from_millis(800);
