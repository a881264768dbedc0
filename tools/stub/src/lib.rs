//! A stub payment provider that misbehaves on request. Its ledger has no unique key, so double charges show.
//!
//! | Request | Behaviour |
//! |---|---|
//! | `POST /refunds` | charges once per `Idempotency-Key` |
//! | `POST /messages` | charges every time |
//! | `GET /charges?key=KEY` | lists the charges made with a key |
//!
//! A request body looks like `{"order": 1, "quirks": ["hang-up"]}`. The nth request for an order gets the nth
//! [`Quirk`]. The module `wire` reads and writes HTTP.

mod wire;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use sqlx::sqlite::{SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, SqliteConnection};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use wire::{Message, send};

const LEDGER: &str =
    "CREATE TABLE IF NOT EXISTS charge (id INTEGER PRIMARY KEY, path TEXT, order_id INTEGER, key TEXT)";
const A_BYTE_EVERY: Duration = Duration::from_secs(1);

/// How the provider handles one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quirk {
    /// Behaves correctly.
    #[default]
    None,
    /// Charges and closes the connection without responding.
    HangUp,
    /// Closes the connection without charging.
    Drop,
    /// Charges, and responds only after [`Stub::release`].
    Late,
    /// Closes the connection, and charges only after a retry has received 409 or a lookup has found nothing.
    Slow,
    /// Treats the idempotency key as expired.
    Forget,
    /// Charges, responds with 500, and stores that response under the key.
    #[serde(rename = "stored-500")]
    Stored500,
    /// Charges, but a gateway responds with 503.
    Gateway,
    /// Charges and responds with 302.
    Redirect,
    /// Responds with 308 without charging.
    Moved,
    /// Responds with 402 without charging.
    Decline,
    /// Responds with 400 without charging.
    Invalid,
    /// Responds with 429 and a `Retry-After` of one second.
    Busy,
    /// Responds with 429 and a `Retry-After` of one hour.
    Closed,
    /// Charges and sends a response body that never ends.
    Endless,
    /// Charges and sends the response body at one byte per second.
    Drip,
}

#[derive(Deserialize)]
struct Charge {
    order: i64,
    #[serde(default)]
    quirks: Vec<Quirk>,
}

/// A running provider, which stops on drop.
pub struct Stub {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    _server: JoinSet<()>,
}

struct Shared {
    ledger: tokio::sync::Mutex<SqliteConnection>,
    memory: Mutex<Memory>,
    /// Keys that were looked up or received a 409. [`Quirk::Slow`] waits for its key to appear here.
    asked: watch::Sender<Vec<String>>,
    released: watch::Sender<bool>,
    charges: watch::Sender<u64>,
}

#[derive(Default)]
struct Memory {
    /// Per order, the number of requests and the head of the last one.
    requests: HashMap<i64, (usize, String)>,
    /// Response status and body per idempotency key, or `None` while the first request is running.
    keys: HashMap<String, Option<(u16, String)>>,
}

impl Stub {
    /// Listens on 127.0.0.1; port 0 picks a free port. The ledger is the table `charge` in a SQLite file.
    pub async fn start(port: u16, ledger: &Path) -> anyhow::Result<Self> {
        let file = SqliteConnectOptions::new().filename(ledger).create_if_missing(true);
        let mut ledger =
            file.journal_mode(SqliteJournalMode::Wal).synchronous(SqliteSynchronous::Off).connect().await?;
        sqlx::query(LEDGER).execute(&mut ledger).await?;
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let shared = Arc::new(Shared {
            ledger: ledger.into(),
            memory: Mutex::default(),
            asked: watch::Sender::default(),
            released: watch::Sender::default(),
            charges: watch::Sender::default(),
        });
        let address = listener.local_addr()?;
        let serving = Arc::clone(&shared);
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(Arc::clone(&serving).serve(stream));
            }
        });
        Ok(Self { address, shared, _server: server })
    }

    /// Runs a query on the ledger and returns its first column.
    pub async fn ledger(&self, query: &'static str) -> anyhow::Result<Vec<i64>> {
        Ok(sqlx::query_scalar(query).fetch_all(&mut *self.shared.ledger.lock().await).await?)
    }

    /// Subscribes to the number of charges since startup.
    pub fn charges(&self) -> watch::Receiver<u64> {
        self.shared.charges.subscribe()
    }

    /// Returns the number of requests for an order and the head of the last one.
    pub fn requests(&self, order: i64) -> (usize, String) {
        self.shared.memory().requests.get(&order).cloned().unwrap_or_default()
    }

    /// Releases the responses held back by [`Quirk::Late`].
    pub fn release(&self) {
        self.shared.released.send_replace(true);
    }
}

impl Shared {
    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn serve(self: Arc<Self>, stream: TcpStream) -> anyhow::Result<()> {
        stream.set_nodelay(true)?;
        let mut stream = BufReader::new(stream);
        loop {
            let request = Message::read(&mut stream).await?;
            let path = request.word(1);
            let stream = stream.get_mut();
            match (path.strip_prefix("/charges?key="), serde_json::from_str(&request.body)) {
                (Some(key), _) => self.look_up(key, stream).await?,
                _ if !matches!(path, "/refunds" | "/messages") => wire::answer(stream, 404, "", "{}").await?,
                (None, Ok(charge)) => self.post(&request, &charge, stream).await?,
                (None, Err(error)) => {
                    wire::answer(stream, 400, "", &json!({ "error": error.to_string() }).to_string()).await?;
                }
            }
        }
    }

    async fn look_up(&self, key: &str, stream: &mut TcpStream) -> anyhow::Result<()> {
        let select = sqlx::query_scalar("SELECT 'ch_' || id FROM charge WHERE key = ?").bind(key);
        let found: Vec<String> = select.fetch_all(&mut *self.ledger.lock().await).await?;
        wire::answer(stream, 200, "", &json!({ "charges": found }).to_string()).await?;
        self.asked.send_modify(|asked| asked.push(key.into()));
        Ok(())
    }

    async fn post(&self, request: &Message, charge: &Charge, stream: &mut TcpStream) -> anyhow::Result<()> {
        let path = request.word(1);
        let key = request.header("idempotency-key");
        let quirk = {
            let mut memory = self.memory();
            let seen = memory.requests.entry(charge.order).or_default();
            *seen = (seen.0 + 1, request.head.clone());
            charge.quirks.get(seen.0 - 1).copied().unwrap_or_default()
        };

        match quirk {
            Quirk::Drop => return Ok(stream.shutdown().await?),
            Quirk::Moved => return wire::answer(stream, 308, "location: /messages\r\n", "{}").await,
            Quirk::Decline => return wire::answer(stream, 402, "", r#"{"status":"declined"}"#).await,
            Quirk::Invalid => return wire::answer(stream, 400, "", r#"{"status":"invalid"}"#).await,
            Quirk::Busy => return wire::answer(stream, 429, "retry-after: 1\r\n", "{}").await,
            Quirk::Closed => return wire::answer(stream, 429, "retry-after: 3600\r\n", "{}").await,
            _ => {}
        }

        if path == "/refunds" && !key.is_empty() && quirk != Quirk::Forget {
            let known = {
                let keys = &mut self.memory().keys;
                keys.get(key).cloned().or_else(|| keys.insert(key.into(), None))
            };
            match known {
                Some(Some((status, body))) => {
                    return wire::answer(stream, status, "idempotent-replayed: true\r\n", &body).await;
                }
                Some(None) => {
                    self.asked.send_modify(|asked| asked.push(key.into()));
                    return wire::answer(stream, 409, "", "{}").await;
                }
                None => {}
            }
        }

        if quirk == Quirk::Slow {
            stream.shutdown().await?;
            self.asked.subscribe().wait_for(|asked| asked.iter().any(|asked| asked == key)).await?;
        }
        let insert = sqlx::query("INSERT INTO charge (path, order_id, key) VALUES (?, ?, ?)")
            .bind(path)
            .bind(charge.order)
            .bind(key);
        let id = insert.execute(&mut *self.ledger.lock().await).await?.last_insert_rowid();
        let (status, body) = match quirk {
            Quirk::Stored500 => (500, "{}".to_owned()),
            _ => (200, format!(r#"{{"id":"ch_{id}","order":{},"status":"succeeded"}}"#, charge.order)),
        };
        self.memory().keys.insert(key.into(), Some((status, body.clone())));
        self.charges.send_modify(|charges| *charges += 1);

        match quirk {
            Quirk::HangUp | Quirk::Slow => Ok(stream.shutdown().await?),
            Quirk::Gateway => wire::answer(stream, 503, "", "<h1>upstream reset</h1>").await,
            Quirk::Redirect => wire::answer(stream, 302, "location: /messages\r\n", "{}").await,
            Quirk::Endless => wire::never_end(stream, &[b' '; 8192], Duration::ZERO).await,
            Quirk::Drip => wire::never_end(stream, b" ", A_BYTE_EVERY).await,
            _ => {
                self.released.subscribe().wait_for(|released| *released || quirk != Quirk::Late).await?;
                wire::answer(stream, status, &format!("request-id: req_{id}\r\n"), &body).await
            }
        }
    }
}
