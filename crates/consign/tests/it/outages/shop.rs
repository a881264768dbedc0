//! Fixtures for consumer tests on MySQL: a points account behind a proxy that can make the database unavailable.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use consign::consumer::{ConsumerSettings, DeadLetters};
use consign::inbox::{BuildConsumer, HandledConsumer, MySqlInbox, column};
use consign::outbox::MySqlDatabase;
use consign::transaction::MySqlOptions;
use consign_conformance::proxy::Proxy;
use consign_core::inbox::Inbox;
use consign_core::ports::{Destination, Source};
use consign_store::mysql::{Schema, Transaction};
use consign_testkit::mysql::{Server, TestDatabase};
use consign_testkit::servers::proxied;
use consign_testkit::waiting::eventually;
use sqlx::MySql;

pub use crate::world::{AWARDS, DEAD, PARKED};
use crate::world::{LONG, PATIENCE, Paid, Started, compared_columns, mapping, settings};

pub struct Shop {
    database: TestDatabase,
    /// The database URL that connects through the proxy.
    url: String,
    pub proxy: Proxy,
    /// The number of handler calls so far.
    pub runs: Arc<AtomicU64>,
}

consign_testkit::delegate!(Shop => database: TestDatabase);

impl Shop {
    /// Creates the tables and the account of user 7.
    pub async fn new() -> Self {
        Self::on(Server::MySql).await
    }

    pub async fn on(server: Server) -> Self {
        let database = TestDatabase::new(server).await;
        let (proxy, url) = proxied(&database.url()).await;
        let shop = Self { database, url, proxy, runs: Arc::default() };
        let schema = Schema::new(shop.database()).with_markers(mapping()).with_comparison(compared_columns());
        schema.apply().await.unwrap();
        shop.run("CREATE TABLE account (user BIGINT PRIMARY KEY, points BIGINT NOT NULL)").await;
        shop.run("CREATE TABLE award (id BIGINT AUTO_INCREMENT PRIMARY KEY, `order` BIGINT NOT NULL)").await;
        shop.open_account(7).await;
        shop
    }

    fn database(&self) -> MySqlDatabase {
        let url = format!("{}?ssl-mode=disabled", self.url);
        // The proxy resets the connections that it refuses or cuts, so no test waits for these timeouts.
        let options =
            MySqlOptions { connect_timeout: PATIENCE, unit_timeout: LONG, ..MySqlOptions::new(url) };
        MySqlDatabase::open(&options).unwrap()
    }

    pub async fn open_account(&self, user: i64) {
        self.run(&format!("INSERT INTO account VALUES ({user}, 0)")).await;
    }

    /// Returns a transaction in another session that locks the account's row.
    pub async fn lock(&self, user: i64) -> sqlx::Transaction<'static, MySql> {
        let mut tx = self.pool.begin().await.unwrap();
        let update = sqlx::query("UPDATE account SET points = points WHERE user = ?").bind(user);
        update.execute(&mut *tx).await.unwrap();
        let select = sqlx::query("SELECT user FROM account WHERE user = ? FOR UPDATE").bind(user);
        select.execute(&mut *tx).await.unwrap();
        tx
    }

    /// Waits until the handler has been called at least `times` times.
    pub async fn until_run(&self, times: u64) {
        eventually(PATIENCE, || async { self.runs.load(Ordering::Relaxed) >= times }).await;
    }

    /// Waits until a query returns `wanted`.
    pub async fn until(&self, sql: &'static str, wanted: i64) {
        self.database.until(PATIENCE, sql, wanted).await;
    }

    /// Returns a consumer that awards points. Its handler uses plain sqlx and none of consign's error types.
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
                    let award = sqlx::query("INSERT INTO award (`order`) VALUES (?)");
                    award.bind(order).execute(&mut **tx).await?;
                    let select = sqlx::query_scalar("SELECT points FROM account WHERE user = ? FOR UPDATE");
                    let points: i64 = select.bind(user).fetch_one(&mut **tx).await?;
                    let update = sqlx::query("UPDATE account SET points = ? WHERE user = ?");
                    update.bind(points + amount).bind(user).execute(&mut **tx).await?;
                    Ok(())
                })
            })
    }

    pub fn inbox(&self) -> Inbox<MySqlInbox> {
        Inbox::new(MySqlInbox::new(self.database(), mapping()))
    }

    pub fn start(
        &self,
        source: impl Source + 'static,
        dead_letters: DeadLetters<impl Destination + 'static>,
        adjust: impl FnOnce(&mut ConsumerSettings),
    ) -> Started {
        Started::new(self.inbox(), self.consumer(), source, dead_letters, settings(adjust))
    }
}
