//! Measures the overhead of an idempotent request by committing orders with and without a marker.

use std::time::Instant;

use consign::NewEvent;
use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};
use consign_store::Outbox;

use super::TABLE;
use crate::database::{Database, on_server};
use crate::{median, median_ratio};

const ROUNDS: u32 = 9;
const REQUESTS: u32 = 200;
const BODY: &str = r#"{"userId":7,"amount":100}"#;

pub struct Cost {
    pub plain_ms: f64,
    pub ratio: f64,
}

pub async fn cost(server: Option<Database>, outbox: &Outbox) -> anyhow::Result<Cost> {
    outbox.database().run("CREATE TABLE consign_bench_order (id BIGINT PRIMARY KEY, amount INT)").await?;
    let mut plain = Vec::new();
    let mut marked = Vec::new();
    let mut orders = 0_i64..;
    let millis = |began: Instant| began.elapsed().as_secs_f64() * 1000.0 / f64::from(REQUESTS);
    let id = server.as_ref().map_or("?", |server| server.either("?", "$1"));
    let insert =
        || sqlx::AssertSqlSafe(format!("INSERT INTO consign_bench_order (id, amount) VALUES ({id}, 100)"));

    // A macro, because each dialect has its own transaction type.
    macro_rules! rounds {
        ($database:expr, $begin:expr) => {{
            let outbox = Outbox::new($database.clone(), outbox.mapping().clone(), "bench");
            let once = Idempotency::new($database.clone(), IdempotencySettings::default());
            for _ in 0..ROUNDS {
                let began = Instant::now();
                for order in orders.by_ref().take(REQUESTS as usize) {
                    let mut tx = $begin.await?;
                    sqlx::query(insert()).bind(order).execute(&mut *tx).await?;
                    outbox.append(&mut tx, NewEvent::new("OrderCreated", order, BODY)).await?;
                    tx.commit().await?;
                }
                plain.push(millis(began));

                let began = Instant::now();
                for order in orders.by_ref().take(REQUESTS as usize) {
                    let fingerprint = Fingerprint::of("POST", "/orders", "application/json", BODY.as_bytes());
                    let call = Call::new(TABLE, format!("{order:036}"), fingerprint)?;
                    let Begun::Run(mut run) = once.begin(call).await? else {
                        anyhow::bail!("a new idempotency key was treated as a duplicate")
                    };
                    sqlx::query(insert()).bind(order).execute(&mut **run.tx()).await?;
                    outbox.append(run.tx(), NewEvent::new("OrderCreated", order, BODY)).await?;
                    run.finish(Answer { status: 201, headers: Vec::new(), body: BODY.into() }).await?;
                }
                marked.push(millis(began));
            }
        }};
    }

    match (server, outbox.database()) {
        (Some(server), _) => on_server!(server, |store, pool| rounds!(store, pool.begin())),
        (None, consign_store::Database::Sqlite(file)) => rounds!(file, file.begin()),
        _ => anyhow::bail!("bench effects does not support this database"),
    }
    Ok(Cost { plain_ms: median(&plain), ratio: median_ratio(&marked, &plain) })
}
