//! A points account on a real MySQL server, behind a proxy that can take it away, and consumers of it in Rust.

use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerRuntime, ConsumerSettings, DeadLetters, NoObserver};
use consign::inbox::{BuildConsumer, HandledConsumer, MySqlInbox, column};
use consign::outbox::{Identifier, MySqlDatabase};
use consign::shutdown::shutdown;
use consign::transaction::MySqlOptions;
use consign_conformance::proxy::Proxy;
use consign_core::filter::NoFilter;
use consign_core::inbox::Inbox;
use consign_core::ports::{Destination, Source};
use consign_core::value::ValueType;
use consign_store::mapping::{ComparisonColumn, MarkerMapping};
use consign_store::mysql::{Schema, Transaction};
use sqlx::mysql::{MySqlConnectOptions, MySqlPool, MySqlPoolOptions};
use sqlx::{AssertSqlSafe, ConnectOptions, Executor, MySql};

use crate::world::{LONG, PATIENCE, Paid, Started, within};

pub const AWARDS: &str = "SELECT COUNT(*) FROM award";
pub const PARKED: &str = "SELECT COUNT(*) FROM consign_parked_delivery";
pub const DEAD: &str = "SELECT COUNT(*) FROM consign_dead_delivery";

/// A database of its own; dropped with the test.
pub struct Shop {
    server: MySqlConnectOptions,
    name: String,
    /// For looking behind the store, past the proxy.
    pub eye: MySqlPool,
    pub proxy: Proxy,
    /// How often the handler was run.
    pub runs: Arc<AtomicU64>,
}

impl Shop {
    /// With the account of user 7.
    pub async fn new() -> Self {
        Self::on("CONSIGN_TEST_MYSQL_URL").await
    }

    pub async fn on(variable: &str) -> Self {
        let url = std::env::var(variable)
            .unwrap_or_else(|_| panic!("{variable} is not set: run the tests with cargo xtask test"));
        let server: MySqlConnectOptions = url.parse().unwrap();
        let name = format!("consign_losses_{}", uuid::Uuid::new_v4().simple());
        let mut connection = server.connect().await.unwrap();
        connection.execute(AssertSqlSafe(format!("CREATE DATABASE {name}"))).await.unwrap();
        let upstream = address(server.get_host(), server.get_port());
        let eye = MySqlPoolOptions::new().connect_lazy_with(server.clone().database(&name));
        let proxy = Proxy::start(upstream).await.unwrap();
        let shop = Self { server, name, eye, proxy, runs: Arc::default() };
        let columns = ["user", "amount"].map(|name| ComparisonColumn {
            name: Identifier::column(name).unwrap(),
            kind: ValueType::Integer,
        });
        let schema = Schema::new(shop.database()).with_markers(mapping()).with_comparison(columns.into());
        schema.apply().await.unwrap();
        shop.run("CREATE TABLE account (user BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
        shop.run("CREATE TABLE award (id BIGINT AUTO_INCREMENT PRIMARY KEY, `order` BIGINT NOT NULL)").await;
        shop.open_account(7).await;
        shop
    }

    fn database(&self) -> MySqlDatabase {
        let user = self.server.get_username();
        let url = format!("mysql://{user}@{}/{}?ssl-mode=disabled", self.proxy.address(), self.name);
        // The proxy resets what it refuses or cuts, so no test waits for these.
        let options =
            MySqlOptions { connect_timeout: PATIENCE, unit_timeout: LONG, ..MySqlOptions::new(url) };
        MySqlDatabase::open(&options).unwrap()
    }

    pub async fn run(&self, sql: &'static str) {
        sqlx::query(sql).execute(&self.eye).await.unwrap();
    }

    pub async fn open_account(&self, user: i64) {
        sqlx::query("INSERT INTO account VALUES (?, 0)").bind(user).execute(&self.eye).await.unwrap();
    }

    /// Another session's transaction, which holds the account's row.
    pub async fn lock(&self, user: i64) -> sqlx::Transaction<'static, MySql> {
        let mut tx = self.eye.begin().await.unwrap();
        let update = sqlx::query("UPDATE account SET points = points WHERE user = ?").bind(user);
        update.execute(&mut *tx).await.unwrap();
        sqlx::query("SELECT user FROM account WHERE user = ? FOR UPDATE")
            .bind(user)
            .execute(&mut *tx)
            .await
            .unwrap();
        tx
    }

    pub async fn number(&self, sql: &'static str) -> i64 {
        sqlx::query_scalar(sql).fetch_one(&self.eye).await.unwrap()
    }

    /// Waits until the handler was run this often.
    pub async fn until_run(&self, times: u64) {
        within(async {
            while self.runs.load(Ordering::Relaxed) < times {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
    }

    /// Waits until a query gives the wanted number.
    pub async fn until(&self, sql: &'static str, wanted: i64) {
        within(async {
            while self.number(sql).await != wanted {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
    }

    /// Gives points, as a handler does that knows sqlx and nothing of consign's errors.
    pub fn consumer(&self) -> HandledConsumer<Transaction, Paid> {
        let runs = Arc::clone(&self.runs);
        self.inbox()
            .consumer::<Paid>("points-award")
            .key(|event| format!("order:{}:paid", event.payload.order))
            .compare(|event| vec![column("user", event.payload.user), column("amount", event.payload.amount)])
            .handle(move |tx, event| {
                runs.fetch_add(1, Ordering::Relaxed);
                Box::pin(async move {
                    let Paid { order, user, amount, .. } = event.payload;
                    let tx = tx.inner().await?;
                    sqlx::query("INSERT INTO award (`order`) VALUES (?)")
                        .bind(order)
                        .execute(&mut **tx)
                        .await?;
                    let points: i64 =
                        sqlx::query_scalar("SELECT points FROM account WHERE user = ? FOR UPDATE")
                            .bind(user)
                            .fetch_one(&mut **tx)
                            .await?;
                    sqlx::query("UPDATE account SET points = ? WHERE user = ?")
                        .bind(points + amount)
                        .bind(user)
                        .execute(&mut **tx)
                        .await?;
                    Ok(())
                })
            })
    }

    pub fn inbox(&self) -> Inbox<MySqlInbox> {
        Inbox::new(MySqlInbox::new(self.database(), mapping()))
    }

    /// Starts a consumer whose dead letters go there.
    pub fn start<Q, D>(
        &self,
        source: Q,
        dead_letters: DeadLetters<D>,
        adjust: impl FnOnce(&mut ConsumerSettings),
    ) -> Started
    where
        Q: Source + 'static,
        D: Destination + 'static,
    {
        let mut settings = ConsumerSettings {
            workers: 2,
            batch: 50,
            batch_bytes: 1 << 20,
            linger: Duration::from_millis(5),
            attempts_max: 3,
            retry_delay: Duration::from_millis(50),
            gap_wait: Duration::from_mins(1),
            on_conflict: ConflictPolicy::RecordAndAck,
            publish_deadline: Duration::from_secs(5),
        };
        adjust(&mut settings);
        let runtime = ConsumerRuntime {
            inbox: Arc::new(self.inbox()),
            consumer: Arc::new(self.consumer()),
            dead_letters: Arc::new(dead_letters),
            filter: Arc::new(NoFilter),
            observer: Arc::new(NoObserver),
            settings,
            clock: ProcessClock::start(),
        };
        let (trigger, asked) = shutdown();
        Started { trigger, running: tokio::spawn(runtime.run(source, asked)) }
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        let (server, name) = (self.server.clone(), self.name.clone());
        let cleanup = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let mut connection = server.connect().await.map_err(std::io::Error::other)?;
                // A test that failed may hold locks; its database then stays.
                let drop = format!("SET SESSION lock_wait_timeout = 1; DROP DATABASE {name}");
                let _ = sqlx::raw_sql(AssertSqlSafe(drop)).execute(&mut connection).await;
                Ok::<_, std::io::Error>(())
            })
        });
        let _ = cleanup.join();
    }
}

fn mapping() -> MarkerMapping {
    MarkerMapping::new(Identifier::table(MarkerMapping::TABLE).unwrap())
}

pub fn address(host: &str, port: u16) -> SocketAddr {
    (host, port).to_socket_addrs().unwrap().next().unwrap()
}
