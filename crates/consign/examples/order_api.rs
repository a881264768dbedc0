//! An idempotent HTTP API: a client can retry a request any number of times, and only one order is created.
//!
//!     cargo run --release -p consign --example order_api
//!
//! The data is in a SQLite file. Set `ORDER_API_FOLDER` and `ORDER_API_LISTEN` to change its folder and the
//! listen address.

use std::{env, error::Error, fs};

use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::Response;
use axum::{Extension, Json, Router, routing::post};
use consign::idempotency::{self, Begun, Call, Idempotency, IdempotencyLayer, IdempotencySettings, respond};
use consign::outbox::{NewEvent, OutboxMapping};
use consign::sqlite::{Creation, Database, Outbox, Schema};
use serde_json::json;

const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS purchase_order (id INTEGER PRIMARY KEY, caller TEXT, amount INTEGER)";

#[derive(Clone)]
struct Shop {
    requests: Idempotency<Database>,
    outbox: Outbox,
}

#[derive(serde::Deserialize)]
struct NewOrder {
    amount: i64,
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
    shop.outbox
        .append(run.tx(), NewEvent::new("OrderCreated", id, json!({ "orderId": id }).to_string()))
        .await?;
    Ok(respond::finished(run.finish(respond::json(StatusCode::CREATED, &json!({ "id": id }))).await?))
}

async fn orders(
    State(shop): State<Shop>,
    Extension(call): Extension<Call>,
    Json(order): Json<NewOrder>,
) -> Response {
    create_order(shop, call, order).await.unwrap_or_else(|error| respond::failed(&*error))
}

/// Identifies the caller. This example trusts a header; a real service would use its authentication.
fn caller(request: &Parts) -> Option<String> {
    request.headers.get("x-user").map_or(Some("guest"), |name| name.to_str().ok()).map(str::to_owned)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let folder =
        env::var("ORDER_API_FOLDER").map_or_else(|_| env::temp_dir().join("consign-order-api"), Into::into);
    fs::create_dir_all(&folder)?;
    let database = Database::open(&folder.join("shop.db"), Creation::IfMissing).await?;
    Schema::new(database.clone()).with_outbox(OutboxMapping::default()).with_requests().apply().await?;
    let mut tx = database.begin().await?;
    sqlx::query(TABLE).execute(&mut *tx).await?;
    tx.commit().await?;

    let requests = Idempotency::new(database.clone(), IdempotencySettings::default());
    let (_trigger, shutdown) = consign::shutdown::shutdown();
    tokio::spawn(idempotency::purge(requests.clone(), shutdown));
    let shop = Shop { requests, outbox: Outbox::new(database, OutboxMapping::default(), "shop") };
    let app =
        Router::new().route("/orders", post(orders)).layer(IdempotencyLayer::new(caller)).with_state(shop);

    let address = env::var("ORDER_API_LISTEN").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = tokio::net::TcpListener::bind(&address).await;
    let listener =
        listener.map_err(|error| format!("cannot listen at {address}: {error}; set ORDER_API_LISTEN"))?;
    let address = listener.local_addr()?;
    println!(
        "Listening at {address}\nOrders are in {}. Send this twice, then with another amount:\n\n    \
         curl -i http://{address}/orders -H 'Idempotency-Key: a1' -H 'Content-Type: application/json' -d '{{\"amount\":100}}'",
        folder.join("shop.db").display()
    );
    Ok(axum::serve(listener, app)
        .with_graceful_shutdown(async { drop(tokio::signal::ctrl_c().await) })
        .await?)
}
