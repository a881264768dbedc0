//! Poolers that refuse a login with an error of their own when they are full.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use consign_core::ports::InboxStore;
use consign_store::Inbox;
use consign_store::mapping::MarkerMapping;
use consign_testkit::proxy::Cut;
use consign_testkit::waiting::{wait_until, within};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::renewal::open;
use super::{DEADLINE, write_config};
use crate::harness::command::set_up;
use crate::harness::{Broker, Database, Deployment, proxied};

/// Supavisor's text.
const REFUSAL: &str = "(EMAXCONNSESSION) max clients reached in session mode";

/// A listener that refuses every login.
struct FullPooler {
    address: SocketAddr,
    refusals: Arc<AtomicUsize>,
}

impl FullPooler {
    async fn start(database: Database) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let pooler = Self { address: listener.local_addr().unwrap(), refusals: Arc::default() };

        let refusals = Arc::clone(&pooler.refusals);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let _ = match database {
                    Database::Postgres => refuse_postgres_login(&mut client).await,
                    _ => refuse_mysql_login(&mut client).await,
                };
                // Close only after the client has, so that it cannot miss the error.
                let _ = client.read_to_end(&mut Vec::new()).await;
                refusals.fetch_add(1, Ordering::Relaxed);
            }
        });
        pooler
    }

    fn refusals(&self) -> usize {
        self.refusals.load(Ordering::Relaxed)
    }
}

async fn refuse_postgres_login(client: &mut TcpStream) -> io::Result<()> {
    const TLS_REQUEST_BYTES: u32 = 8;
    if client.read_u32().await? == TLS_REQUEST_BYTES {
        client.read_u32().await?;
        client.write_all(b"N").await?;
        client.read_u32().await?;
    }

    let fields = format!("SFATAL\0VFATAL\0CXX000\0M{REFUSAL}\0\0");
    let length = u32::try_from(fields.len() + 4).unwrap().to_be_bytes();
    client.write_all(&[&b"E"[..], &length, fields.as_bytes()].concat()).await
}

async fn refuse_mysql_login(client: &mut TcpStream) -> io::Result<()> {
    const UNKNOWN_ERROR: u16 = 1105;
    let packet = [&[0xff][..], &UNKNOWN_ERROR.to_le_bytes(), b"#HY000", REFUSAL.as_bytes()].concat();
    // The header's last byte is the sequence number, which is zero.
    let header = u32::try_from(packet.len()).unwrap().to_le_bytes();
    client.write_all(&[&header[..], &packet].concat()).await
}

async fn an_unknown_refusal_makes_work_take_turns_while_a_connection_works(database: Database) {
    let deployment = Deployment::new(database, Broker::RabbitMq4).await;
    write_config(&deployment, &deployment.store_url(), &deployment.broker.url());
    set_up(&deployment.config);
    let pooler = FullPooler::start(database).await;
    let (proxy, url) = proxied(&deployment.store_url()).await;
    let store = open(url);
    let inbox = Inbox::new(store.clone(), MarkerMapping::default());
    let transaction = inbox.begin().await.unwrap();
    store.run("SELECT 1").await.unwrap();
    proxy.lead_to(pooler.address);

    // consign's own work has fewer connections than statements.
    let slow = if database == Database::Postgres { "SELECT pg_sleep(0.2)" } else { "DO SLEEP(0.2)" };
    let run = async || within(DEADLINE, store.run(slow)).await.unwrap();
    tokio::join!(run(), run(), run(), run());
    wait_until("the pooler refuses a statement's login", async || pooler.refusals() > 0).await;

    // A handler waits for the only connection of the handlers.
    let earlier_refusals = pooler.refusals();
    let finish_transaction = async {
        wait_until("the pooler refuses the handler's login", async || pooler.refusals() > earlier_refusals)
            .await;
        drop(transaction);
    };
    let (next, ()) = tokio::join!(within(DEADLINE, inbox.begin()), finish_transaction);
    drop(next.unwrap());

    // Without a connection, the error is returned long before the connect timeout.
    proxy.cut(Cut::Reset);
    wait_until("a statement fails with the pooler's error", async || {
        let result = within(DEADLINE, store.run("SELECT 1")).await;
        result.is_err_and(|error| error.to_string().contains(REFUSAL))
    })
    .await;
    wait_until("a handler fails with the pooler's error", async || {
        let result = within(DEADLINE, inbox.begin()).await;
        result.is_err_and(|error| error.to_string().contains(REFUSAL))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn an_unknown_refusal_makes_work_take_turns_while_a_connection_works_on_postgres() {
    an_unknown_refusal_makes_work_take_turns_while_a_connection_works(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unknown_refusal_makes_work_take_turns_while_a_connection_works_on_mysql() {
    an_unknown_refusal_makes_work_take_turns_while_a_connection_works(Database::MySql).await;
}
