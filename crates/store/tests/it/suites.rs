//! Runs the conformance suites on every database, with the minimal tables and with consign's own tables (JSON
//! or binary payload).

use std::sync::atomic::{AtomicUsize, Ordering};

use consign_conformance::inbox::{ConflictRecord, InboxCapabilities, InboxFixture};
use consign_conformance::ordered::{OrderedFixture, OrderedRow};
use consign_conformance::store::{NewRow, StoreCapabilities, StoreFixture, StoredRow};
use consign_core::relay::DeadHead;
use consign_store::mapping::{MarkerMapping, OutboxMapping, Statuses};
use consign_store::order::OrderSettings;
use consign_store::retention::{Keeping, OnSent};
use consign_store::{Database, Inbox, OrderedOutbox, Outbox, PayloadColumn, Schema};
use consign_testkit::mysql::TestDatabase;
use consign_testkit::postgres;

use crate::mysql::server::{Bench, Server};
use crate::site::{Held, POINTS_ACCOUNT, Place, Site, inbox_on};

macro_rules! suites {
    ($($suite:ident: $($name:ident $place:ident $tables:ident $($reason:literal)?),*;)*) => {$($(
        consign_conformance::$suite!(
            $name, Fixture, Tables { place: Place::$place, ..Tables::$tables } $(, ignore = $reason)?
        );
    )*)*};
}

// Without `--full`, each suite runs once on MySQL and once on PostgreSQL.
// In the `mapped` tables, the status column holds the application's own values (TryGhost/Ghost#25286).
suites! {
    store_suite:
        sqlite_contract SQLITE CONTRACT,
        sqlite_bytes SQLITE BYTES,
        sqlite_deleting SQLITE DELETING,
        mapped_sqlite_numbers SQLITE NUMBERS,
        mysql_contract MYSQL CONTRACT "needs MySQL (--full)",
        mysql_json MYSQL JSON "needs MySQL",
        mysql_bytes MYSQL BYTES "needs MySQL (--full)",
        mysql_deleting MYSQL DELETING "needs MySQL (--full)",
        mapped_mysql_enum MYSQL ENUM "needs MySQL (--full)",
        mapped_mysql_numbers MYSQL NUMBERS "needs MySQL (--full)",
        mysql_order_index MYSQL ORDER_INDEX "needs MySQL (--full)",
        mariadb_order_index MARIADB ORDER_INDEX "needs MariaDB (--full)",
        mariadb_bytes MARIADB BYTES "needs MariaDB (--full)",
        mariadb_contract MARIADB CONTRACT "needs MariaDB (--full)",
        mariadb_json MARIADB JSON "needs MariaDB (--full)",
        mapped_mariadb_texts MARIADB TEXTS "needs MariaDB (--full)",
        postgres_contract_pooled POSTGRES POOLED "needs PgBouncer (--full)",
        postgres_json POSTGRES JSON "needs PostgreSQL (--full)",
        mapped_postgres_enum POSTGRES ENUM "needs PostgreSQL (--full)",
        postgres_order_index POSTGRES ORDER_INDEX "needs PostgreSQL",
        postgres_bytes POSTGRES BYTES "needs PostgreSQL (--full)",
        postgres_deleting POSTGRES DELETING "needs PostgreSQL (--full)";
    inbox_suite:
        sqlite_inbox SQLITE BYTES,
        sqlite_inbox_contract SQLITE CONTRACT,
        mysql_inbox MYSQL JSON "needs MySQL",
        mysql_inbox_contract MYSQL CONTRACT "needs MySQL (--full)",
        mariadb_inbox_contract MARIADB CONTRACT "needs MariaDB (--full)",
        mariadb_inbox MARIADB JSON "needs MariaDB (--full)",
        postgres_inbox POSTGRES JSON "needs PostgreSQL",
        postgres_inbox_contract_pooled POSTGRES POOLED "needs PgBouncer (--full)";
    ordered_suite:
        sqlite_ordered SQLITE ORDERED,
        sqlite_ordered_contract SQLITE CONTRACT,
        mapped_sqlite_ordered_texts SQLITE TEXTS,
        mysql_ordered MYSQL ORDERED "needs MySQL",
        mysql_ordered_contract MYSQL CONTRACT "needs MySQL (--full)",
        mapped_mysql_ordered_numbers MYSQL NUMBERS "needs MySQL (--full)",
        mysql_ordered_order_index MYSQL BOTH_INDEXES "needs MySQL (--full)",
        mariadb_ordered_order_index MARIADB BOTH_INDEXES "needs MariaDB (--full)",
        mariadb_ordered_contract MARIADB CONTRACT "needs MariaDB (--full)",
        mariadb_ordered MARIADB ORDERED "needs MariaDB (--full)",
        mapped_mariadb_ordered_enum MARIADB ENUM "needs MariaDB (--full)",
        postgres_ordered POSTGRES ORDERED "needs PostgreSQL",
        mapped_postgres_ordered_numbers POSTGRES NUMBERS "needs PostgreSQL (--full)",
        postgres_ordered_order_index POSTGRES BOTH_INDEXES "needs PostgreSQL (--full)",
        postgres_ordered_contract POSTGRES CONTRACT "needs PostgreSQL (--full)";
}

#[derive(Clone, Copy)]
struct Tables {
    place: Place,
    /// `None` for the minimal tables.
    payload: Option<PayloadColumn>,
    order: bool,
    /// Whether the outbox was created for exclusive mode, and so has the order index.
    exclusive: bool,
    on_sent: OnSent,
    words: Words,
    /// Whether the stores connect through PgBouncer.
    pooled: bool,
}

impl Tables {
    const CONTRACT: Self = Self {
        place: Place::File,
        payload: None,
        order: false,
        exclusive: false,
        on_sent: OnSent::Keep,
        words: Words::Contract,
        pooled: false,
    };
    const POOLED: Self = Self { pooled: true, ..Self::CONTRACT };
    const JSON: Self = Self { payload: Some(PayloadColumn::Json), ..Self::CONTRACT };
    const BYTES: Self = Self { payload: Some(PayloadColumn::LongBlob), ..Self::CONTRACT };
    const DELETING: Self = Self { on_sent: OnSent::Delete, ..Self::JSON };
    const ORDERED: Self = Self { order: true, ..Self::JSON };
    const ORDER_INDEX: Self = Self { exclusive: true, ..Self::JSON };
    const BOTH_INDEXES: Self = Self { exclusive: true, ..Self::ORDERED };
    const TEXTS: Self = Self { words: Words::Texts, ..Self::ORDERED };
    const ENUM: Self = Self { words: Words::Enum, ..Self::ORDERED };
    const NUMBERS: Self = Self { words: Words::Numbers, ..Self::ORDERED };

    fn full(self) -> bool {
        self.payload.is_some()
    }

    /// Creates the tables in an empty database.
    async fn create(self, site: Site) -> Site {
        site.run(POINTS_ACCOUNT).await;
        let schema = Schema::new(site.database().await).with_markers(MarkerMapping::default());
        if let Some(payload) = self.payload {
            let schema = schema.with_outbox(self.words.mapping(), payload);
            let schema = if self.order { schema.with_order() } else { schema };
            let schema = if self.exclusive { schema.with_exclusive() } else { schema };
            schema.apply().await.expect("the migration succeeds");
            if let Some(alter) = self.words.alter(self.place) {
                site.run(&alter).await;
            }
            site.run("ALTER TABLE consumed_operation ADD user_id BIGINT").await;
            site.run("ALTER TABLE consumed_operation ADD amount BIGINT").await;
        } else {
            site.run_contract().await;
            if let Place::Server(_) = self.place {
                // The suite uses amounts that a float cannot represent.
                site.run("ALTER TABLE consumed_operation MODIFY amount BIGINT").await;
            }
            // Create the internal tables, but leave the minimal marker table unchanged.
            for statement in schema.plan().await.expect("a plan") {
                if statement.contains("CREATE TABLE") {
                    site.run(&statement).await;
                }
            }
        }
        site
    }
}

/// The set of values in the status column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Words {
    Contract,
    Texts,
    Enum,
    Numbers,
}

impl Words {
    const CONTRACT: [&str; 5] = ["NEW", "SENDING", "SENT", "DEAD", "DISCARDED"];

    /// Returns the values in the order of the standard statuses.
    const fn all(self) -> [&'static str; 5] {
        match self {
            Self::Contract => Self::CONTRACT,
            // Some values are standard status names with a different meaning.
            Self::Texts => ["pending", "NEW", "published to the broker", "sending", "dead"],
            Self::Enum => ["待发送", "in progress", "DONE", "FAILED", "CANCELLED"],
            Self::Numbers => ["0", "1", "2", "-1", "100"],
        }
    }

    /// Returns the statements that change the column's type on a server, unless a migration creates that type.
    fn alter(self, place: Place) -> Option<String> {
        let labels = format!("ENUM('{}')", self.all().join("', '"));
        let change = |kind| {
            format!("ALTER TABLE outbox_event ALTER status DROP DEFAULT, ALTER status TYPE {kind} USING NULL")
        };
        Some(match (self, place) {
            (Self::Contract | Self::Texts, _) | (_, Place::File) => return None,
            (Self::Enum, Place::Postgres) => format!("CREATE TYPE state AS {labels}; {}", change("state")),
            (Self::Numbers, Place::Postgres) => change("SMALLINT"),
            (Self::Enum, _) => format!("ALTER TABLE outbox_event MODIFY status {labels} NOT NULL"),
            (Self::Numbers, _) => "ALTER TABLE outbox_event MODIFY status TINYINT NOT NULL".into(),
        })
    }

    fn mapping(self) -> OutboxMapping {
        let statuses = Statuses::new(Self::CONTRACT.into_iter().zip(self.all())).expect("valid statuses");
        OutboxMapping::default().with_statuses(statuses)
    }

    fn word(self, status: &str) -> &'static str {
        let place = Self::CONTRACT.iter().position(|known| *known == status).expect("a standard status");
        self.all()[place]
    }

    fn status(self, word: &str) -> String {
        let place = self.all().iter().position(|known| *known == word).expect("a known status value");
        Self::CONTRACT[place].into()
    }
}

struct Fixture {
    site: Site,
    database: Database,
    inbox: Inbox,
    tables: Tables,
    appended: AtomicUsize,
}

impl Fixture {
    async fn make(tables: Tables) -> Self {
        let layout = format!("{:?} {} {} {:?}", tables.payload, tables.order, tables.exclusive, tables.words);
        let site = match tables.place {
            Place::Server(server) => {
                let create = async {
                    // The minimal DDL names no collation, so the database's default must compare keys exactly.
                    let empty = Bench(TestDatabase::with_exact_collation(server).await);
                    tables.create(Site::Server(empty)).await.into_bench().0
                };
                Site::Server(Bench(TestDatabase::reused(server, layout, Box::pin(create)).await))
            }
            Place::Postgres => match postgres::TestDatabase::reused(&layout).await {
                Ok(emptied) => Site::Postgres(emptied),
                Err(empty) => tables.create(Site::Postgres(empty)).await,
            },
            Place::File => tables.create(Site::empty(Place::File).await).await,
        };
        let database = match &site {
            Site::Postgres(scratch) if tables.pooled => {
                let mut options = crate::postgres::server::options(scratch.pooled_url());
                options.pooled = true;
                consign_store::postgres::Database::open(&options).expect("invalid options").into()
            }
            _ => site.database().await,
        };
        let inbox = inbox_on(database.clone());
        Self { site, database, inbox, tables, appended: AtomicUsize::new(0) }
    }

    fn outbox(&self, database: Database) -> Outbox {
        let keeping = Keeping { on_sent: self.tables.on_sent, ..Keeping::default() };
        Outbox::with_keeping(database, self.tables.words.mapping(), "relay-test", keeping)
    }

    async fn set(&self, id: &str, column: &str, value: &str) {
        let id = self.site.text(id);
        self.site.update(&format!("{column} = {value} WHERE event_id = {id}")).await;
    }
}

impl StoreFixture for Fixture {
    type Kind = Tables;
    type Store = Outbox;
    type Lock = Held;

    async fn fresh(tables: Tables) -> Self {
        Self::make(tables).await
    }

    fn capabilities(&self) -> StoreCapabilities {
        let bytes = self.tables.payload == Some(PayloadColumn::LongBlob);
        let file = self.tables.place == Place::File;
        let jsonb = self.tables.place == Place::Postgres && !self.tables.full();
        StoreCapabilities {
            skip_locked: !file,
            // SQLite stores text and bytes unchanged, except bare numbers in the minimal table's JSON column.
            exact_payload: bytes || (file && self.tables.full()),
            exact_json_text: bytes || (self.tables.place != Place::Server(Server::MySql) && !jsonb),
            escaped_nul: !jsonb,
            keeps_sent: self.tables.on_sent == OnSent::Keep,
            full_table: self.tables.full(),
            keeps_outcome: self.tables.full(),
        }
    }

    /// Returns a new store. A reused store's bookmark could skip rows with old timestamps for a few seconds.
    fn store(&self) -> Outbox {
        self.outbox(self.database.clone())
    }

    async fn another_store(&self) -> Outbox {
        self.outbox(self.site.database().await)
    }

    async fn hasty_store(&self) -> Outbox {
        match &self.site {
            Site::Server(_) | Site::Postgres(_) => StoreFixture::store(self),
            Site::File(file) => self.outbox(file.hasty_database().await.into()),
        }
    }

    async fn insert(&self, row: NewRow) -> Result<(), String> {
        let file = self.tables.place == Place::File;
        // With the minimal table, SQLite imitates a server that validates JSON.
        let checks_json =
            if file { !self.tables.full() } else { self.tables.payload != Some(PayloadColumn::LongBlob) };
        let payload = match row.payload.clone().map(String::from_utf8) {
            Some(_) if self.tables.place == Place::Postgres && !checks_json => {
                Site::bytes(&row.payload.unwrap_or_default()).replacen("X'", r"'\x", 1)
            }
            Some(Ok(text)) if text.contains('\0') && checks_json && !file => return Err("no JSON".into()),
            None => "NULL".into(),
            Some(Ok(text)) if text.is_empty() && checks_json => return Err("no JSON".into()),
            Some(Ok(text)) => self.site.text(&text),
            Some(Err(_)) if checks_json && !file => return Err("not text".into()),
            Some(Err(other)) => Site::bytes(other.as_bytes()),
        };
        let id = self.site.text(&row.id);
        let kind = self.site.text(&row.event_type);
        let due = self.site.at(row.due_in_millis);
        let (headers, value) = match &row.headers {
            Some(headers) => (", headers", format!(", {}", self.site.text(headers))),
            None => ("", String::new()),
        };
        let NewRow { aggregate_id, attempts, .. } = row;
        let status = self.tables.words.word(row.status);
        let insert = format!(
            "INSERT INTO outbox_event (event_id, event_type, aggregate_id, attempts, status, available_at, created_at, \
             payload{headers}) VALUES ({id}, {kind}, {aggregate_id}, {attempts}, '{status}', {due}, {}, {payload}{value})",
            self.site.at(0)
        );
        self.site.attempt(&insert).await.map(drop)
    }

    async fn row(&self, id: &str) -> Option<StoredRow> {
        let error = if self.tables.full() { "last_error" } else { "NULL" };
        let id = self.site.text(id);
        let due = self.site.millis_until("available_at");
        let select = format!(
            "SELECT status, attempts, lease_token, locked_until IS NOT NULL, {due}, {error} FROM outbox_event \
             WHERE event_id = {id}"
        );
        let [status, attempts, token, leased, due, last_error] =
            self.site.rows(&select).await.pop()?.try_into().expect("six columns");
        Some(StoredRow {
            status: self.tables.words.status(&status.expect("a status")),
            attempts: attempts.expect("attempts").parse().expect("a number"),
            token,
            leased: leased.expect("a boolean") == "1",
            due_in_millis: due.expect("a date").parse().expect("a number"),
            last_error,
        })
    }

    async fn delete(&self, id: &str) {
        self.site.run(&format!("DELETE FROM outbox_event WHERE event_id = {}", self.site.text(id))).await;
    }

    async fn expire_lease(&self, id: &str) {
        self.set(id, "locked_until", &self.site.at(-1000)).await;
    }

    async fn make_due(&self, id: &str) {
        self.set(id, "available_at", &self.site.at(-1000)).await;
    }

    async fn lock(&self, id: &str) -> Held {
        let id = self.site.text(id);
        self.site.hold(&format!("UPDATE outbox_event SET attempts = attempts WHERE event_id = {id}")).await
    }

    async fn unlock(&self, lock: Held) {
        lock.release().await;
    }

    async fn open_transactions(&self) -> u32 {
        self.site.open_transactions().await
    }
}

impl InboxFixture for Fixture {
    type Kind = Tables;
    type Store = Inbox;

    const KEY_CHARS_MAX: usize = 128;

    async fn fresh(tables: Tables) -> Self {
        Self::make(tables).await
    }

    fn capabilities(&self) -> InboxCapabilities {
        InboxCapabilities { fingerprint: self.tables.full() }
    }

    fn store(&self) -> Inbox {
        self.inbox.clone()
    }

    async fn another_store(&self) -> Inbox {
        self.site.inbox().await
    }

    async fn open_account(&self, user_id: i64) {
        self.site.run(&format!("INSERT INTO points_account VALUES ({user_id}, 0)")).await;
    }

    async fn points(&self, user_id: i64) -> i64 {
        self.site.number(&format!("SELECT points FROM points_account WHERE user_id = {user_id}")).await
    }

    async fn markers(&self, consumer: &str) -> u64 {
        let count = format!("SELECT COUNT(*) FROM consumed_operation WHERE consumer_name = '{consumer}'");
        self.site.number(&count).await.unsigned_abs()
    }

    async fn conflicts(&self) -> Vec<ConflictRecord> {
        let select =
            "SELECT consumer_name, business_key, count FROM consign_conflict ORDER BY 1, 2, content_digest";
        let records = self.site.rows(select).await.into_iter().map(|row| {
            let [consumer, business_key, count] = row.try_into().expect("three columns");
            ConflictRecord {
                consumer: consumer.expect("a consumer"),
                business_key: business_key.expect("a key"),
                count: count.expect("a count").parse().expect("a number"),
            }
        });
        records.collect()
    }

    async fn dead_deliveries(&self, consumer: &str) -> u64 {
        let count = format!("SELECT COUNT(*) FROM consign_dead_delivery WHERE consumer_name = '{consumer}'");
        self.site.number(&count).await.unsigned_abs()
    }

    async fn open_transactions(&self) -> u32 {
        self.site.open_transactions().await
    }
}

impl OrderedFixture for Fixture {
    type Kind = Tables;
    type Store = OrderedOutbox;

    async fn fresh(tables: Tables) -> Self {
        Self::make(tables).await
    }

    fn full(&self) -> bool {
        self.tables.full()
    }

    fn wakes_followers(&self) -> bool {
        self.tables.full() && self.tables.order
    }

    async fn store(&self, dead: DeadHead) -> OrderedOutbox {
        self.outbox(self.site.database().await).ordered(OrderSettings { partitions: 0, dead })
    }

    async fn append(&self, rows: &[OrderedRow]) {
        let first = self.appended.fetch_add(rows.len(), Ordering::SeqCst);
        let rows =
            rows.iter().map(|row| OrderedRow { status: self.tables.words.word(row.status), ..row.clone() });
        self.site.append(&rows.collect::<Vec<_>>(), first, self.tables.full()).await;
    }

    async fn status(&self, id: &str) -> String {
        let status = format!("SELECT status FROM outbox_event WHERE event_id = {}", self.site.text(id));
        self.tables.words.status(&self.site.lines(&status).await[0])
    }

    async fn set_status(&self, id: &str, status: &str) {
        self.set(id, "status", &self.site.text(self.tables.words.word(status))).await;
    }

    async fn due_in_millis(&self, id: &str) -> i64 {
        let id = self.site.text(id);
        let due = self.site.millis_until("available_at");
        self.site.number(&format!("SELECT {due} FROM outbox_event WHERE event_id = {id}")).await
    }

    async fn set_due(&self, id: &str, millis: i64) {
        self.set(id, "available_at", &self.site.at(millis)).await;
        if self.tables.full() {
            self.set(id, "last_outcome", "'released'").await;
        }
    }

    async fn expire_lease(&self, id: &str) {
        StoreFixture::expire_lease(self, id).await;
    }
}
