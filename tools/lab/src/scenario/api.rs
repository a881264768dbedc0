//! Shared by the API scenarios: a client that wants one order, a naive handler, and a handler with consign.

use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};

use crate::process::Process;
use crate::record::{Action, Actor};

const ORDER: &str = "INSERT INTO purchase_order (id, user_id, amount, version, status)
                     SELECT COUNT(*) + 1, 7, ?, 1, 'PAID' FROM purchase_order RETURNING id";

/// Records the order and amount that the client assumes from a response.
pub async fn record_response(process: &Process, order: Option<i64>, amount: i64) -> anyhow::Result<()> {
    if let Some(order) = order {
        process
            .database
            .execute("REPLACE INTO order_copy VALUES (?, ?, 1)", &[order.into(), amount.into()])
            .await?;
    }
    Ok(())
}

/// The naive handler, behind a middleware that stores responses by key. `between` runs after the handler's
/// commit and before the middleware's.
pub async fn naive_handler(
    process: &Process,
    amount: i64,
    between: impl FnOnce(),
) -> anyhow::Result<Option<i64>> {
    let stored = process.database.number("SELECT COALESCE(MAX(id), 0) FROM message_to_send", &[]).await?;
    if stored > 0 {
        process.record(Actor::Shop, Action::SkippedDuplicate, stored);
        return Ok(Some(stored));
    }
    let order = make_order(process, amount).await?;
    between();
    process
        .database
        .execute("INSERT INTO message_to_send VALUES (?, 'the key', '201')", &[order.into()])
        .await?;
    process.record(Actor::Shop, Action::MarkerStored, order);
    Ok(Some(order))
}

pub async fn make_order(process: &Process, amount: i64) -> anyhow::Result<i64> {
    process.database.execute(ORDER, &[amount.into()]).await?;
    let order = process.database.number("SELECT MAX(id) FROM purchase_order", &[]).await?;
    process.record(Actor::Shop, Action::OrderCommitted, order);
    Ok(order)
}

/// The handler with consign. `work` runs inside its transaction.
pub async fn consign_handler(
    process: &Process,
    settings: IdempotencySettings,
    (key, amount): (&str, i64),
    work: impl Future<Output = ()>,
) -> anyhow::Result<Option<i64>> {
    let call = Call::new("client", key, Fingerprint::of("POST", "/orders", "", &amount.to_be_bytes()))?;
    let (action, answer) = match Idempotency::new(process.database.file()?, settings).begin(call).await? {
        Begun::Run(mut run) => {
            let order: i64 = sqlx::query_scalar(ORDER).bind(amount).fetch_one(&mut **run.tx()).await?;
            work.await;
            (
                Action::OrderCommitted,
                Some(
                    run.finish(Answer { status: 201, headers: Vec::new(), body: order.to_string().into() })
                        .await?,
                ),
            )
        }
        Begun::Replayed(answer) => (Action::SkippedDuplicate, Some(answer)),
        Begun::Refused(_) => (Action::RequestRefused, None),
    };
    let order: Option<i64> = answer.map(|answer| serde_json::from_slice(&answer.body)).transpose()?;
    process.record(Actor::Shop, action, order);
    Ok(order)
}
