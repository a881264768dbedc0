//! An order service on axum, with its relay and consumers in the same process.
//!
//!     cargo run --release -p consign --example order_api
//!
//! A client can retry `POST /orders` any number of times, and only one order is created. One consumer awards
//! points for the order, and appends a follow-up event, from which a second consumer writes a notification.
//!
//! The tables and the queue are SQLite files. Set `ORDER_API_FOLDER` and `ORDER_API_LISTEN` to change their folder
//! and the listen address.

use std::path::Path;
use std::{env, error::Error, fs, io};

use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use consign::idempotency::{self, Begun, Call, Idempotency, IdempotencyLayer, IdempotencySettings, respond};
use consign::outbox::{OutboxMapping, SqliteDatabase, SqliteOutbox};
use consign::sqlite::Schema;
use consign::wakeup::Wakeup;
use consign::{Consign, HandlerError, NewEvent, Running};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Sqlite, SqlitePool, Transaction};
use tokio::net::TcpListener;

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS purchase_order (id INTEGER PRIMARY KEY, caller TEXT, amount INTEGER);
    CREATE TABLE IF NOT EXISTS award (order_id INTEGER, points INTEGER);
    CREATE TABLE IF NOT EXISTS notification (order_id INTEGER, text TEXT);";

#[derive(Deserialize)]
struct NewOrder {
    amount: i64,
}

#[derive(Serialize, Deserialize)]
struct OrderCreated {
    id: i64,
    amount: i64,
}

#[derive(Serialize, Deserialize)]
struct PointsAwarded {
    order: i64,
    points: i64,
}

/// The state of the HTTP routes.
#[derive(Clone)]
struct Shop {
    pool: SqlitePool,
    requests: Idempotency<SqliteDatabase>,
    outbox: SqliteOutbox,
    wakeup: Wakeup,
}

/// Commits the idempotency key, the order, its event and the response in one transaction.
async fn create_order(shop: Shop, call: Call, order: NewOrder) -> Result<Response, Box<dyn Error>> {
    let insert = sqlx::query("INSERT INTO purchase_order (caller, amount) VALUES (?, ?)")
        .bind(call.caller())
        .bind(order.amount);
    let mut run = match shop.requests.begin(call).await? {
        Begun::Run(run) => run,
        Begun::Replayed(answer) => return Ok(respond::replayed(answer)),
        Begun::Refused(refusal) => return Ok(respond::refused(&refusal)),
    };

    let id = insert.execute(&mut **run.tx()).await?.last_insert_rowid();
    let mut event = NewEvent::json("OrderCreated", id, &OrderCreated { id, amount: order.amount })?;
    event.aggregate.kind = Some("order".into());
    shop.outbox.append(run.tx(), event).await?;

    let answer = run.finish(respond::json(StatusCode::CREATED, &json!({ "id": id }))).await?;
    shop.wakeup.wake();
    Ok(respond::finished(answer))
}

async fn orders(
    State(shop): State<Shop>,
    Extension(call): Extension<Call>,
    Json(order): Json<NewOrder>,
) -> Response {
    create_order(shop, call, order).await.unwrap_or_else(|error| respond::failed(&*error))
}

/// Checks only the database. The service can take orders while a broker is down, and exits if its relay halts.
async fn health(State(shop): State<Shop>) -> StatusCode {
    match sqlx::query("SELECT 1 FROM purchase_order LIMIT 1").execute(&shop.pool).await {
        Ok(_) => StatusCode::OK,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Identifies the caller. This example trusts a header; a real service would use its authentication.
fn caller(request: &Parts) -> Option<String> {
    request.headers.get("x-user").map_or(Some("guest"), |name| name.to_str().ok()).map(str::to_owned)
}

/// The state of the consumer `points`.
struct Loyalty {
    amount_per_point: i64,
    outbox: SqliteOutbox,
}

async fn award(
    tx: &mut Transaction<'_, Sqlite>,
    order: &OrderCreated,
    loyalty: &Loyalty,
) -> Result<(), HandlerError> {
    let points = order.amount / loyalty.amount_per_point;
    sqlx::query("INSERT INTO award VALUES (?, ?)").bind(order.id).bind(points).execute(&mut **tx).await?;

    let mut event = NewEvent::json("PointsAwarded", order.id, &PointsAwarded { order: order.id, points })?;
    event.aggregate.kind = Some("order".into());
    loyalty.outbox.append(tx, event).await?;
    Ok(())
}

async fn notify(tx: &mut Transaction<'_, Sqlite>, awarded: &PointsAwarded) -> Result<(), HandlerError> {
    let text = format!("You have earned {} points", awarded.points);
    let insert = sqlx::query("INSERT INTO notification VALUES (?, ?)");
    insert.bind(awarded.order).bind(text).execute(&mut **tx).await?;
    Ok(())
}

async fn start_consign(pool: &SqlitePool, queue: &Path) -> Result<Running<Sqlite>, Box<dyn Error>> {
    let created_key = |order: &OrderCreated| format!("order:{}:created", order.id);
    let awarded_key = |awarded: &PointsAwarded| format!("order:{}:awarded", awarded.order);

    let outbox = SqliteOutbox::new(SqliteDatabase::beside(pool).await?, OutboxMapping::default(), "shop");
    let loyalty = Loyalty { amount_per_point: 10, outbox };
    let builder = Consign::new(pool)
        .consumer_with_state("points", "OrderCreated", created_key, loyalty, award)
        .consumer("notifications", "PointsAwarded", awarded_key, notify);

    Ok(builder.embedded(queue).create_tables().start().await?)
}

/// Returns a future that waits for Ctrl-C or for SIGTERM, which systemd and Kubernetes send.
#[cfg(unix)]
fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        println!("Shutting down");
    })
}

#[cfg(windows)]
fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    Ok(async move {
        interrupt.recv().await;
        println!("Shutting down");
    })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = env::var("ORDER_API_LISTEN").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(&address).await;
    let listener =
        listener.map_err(|error| format!("cannot listen at {address}: {error}; set ORDER_API_LISTEN"))?;

    let folder =
        env::var("ORDER_API_FOLDER").map_or_else(|_| env::temp_dir().join("consign-order-api"), Into::into);
    fs::create_dir_all(&folder)?;
    let file = SqliteConnectOptions::new().filename(folder.join("shop.db")).create_if_missing(true);
    let pool = SqlitePool::connect_with(file).await?;
    sqlx::raw_sql(TABLES).execute(&pool).await?;

    let mut consign = start_consign(&pool, &folder.join("queue.db")).await?;

    let database = consign.outbox().database();
    Schema::new(database.clone()).with_requests().apply().await?;
    let requests = Idempotency::new(database.clone(), IdempotencySettings::default());
    let (_trigger, shutdown) = consign::shutdown::shutdown();
    tokio::spawn(idempotency::purge(requests.clone(), shutdown));

    let shop = Shop { pool, requests, outbox: consign.outbox().clone(), wakeup: consign.wakeup().clone() };
    let app = Router::new()
        .route("/orders", post(orders))
        .layer(IdempotencyLayer::new(caller))
        .route("/health", get(health))
        .with_state(shop);

    let stop = stop_signal()?;
    let address = listener.local_addr()?;
    println!(
        "Listening at {address}\nOrders are in {}. Send this twice, then with another amount:\n\n    \
         curl -i http://{address}/orders -H 'Idempotency-Key: a1' -H 'Content-Type: application/json' -d '{{\"amount\":100}}'",
        folder.join("shop.db").display()
    );

    let result = tokio::select! {
        served = axum::serve(listener, app).with_graceful_shutdown(stop) => served.map_err(Into::into),
        // If the relay has panicked, `halted` panics too, which ends the process.
        halted = consign.halted() => Err(halted.into()),
    };
    let drained = consign.drain().await;
    println!("Published {} events", drained.relay.sent);
    result
}
