//! Idempotent HTTP APIs: a client that retries with the same idempotency key gets the stored response, and
//! the request is not executed again.
//!
//! ```no_run
//! # #[cfg(feature = "mysql")]
//! # async fn example(requests: consign::idempotency::Idempotency<consign::mysql::Database>, body: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
//! use consign::idempotency::{Answer, Begun, Call, Fingerprint};
//!
//! let call = Call::new("user-7", "the client's key", Fingerprint::of("POST", "/orders", "application/json", body))?;
//! let answer = match requests.begin(call).await? {
//!     Begun::Run(mut run) => {
//!         sqlx::query("INSERT INTO purchase_order (user_id) VALUES (7)").execute(&mut **run.tx()).await?;
//!         run.finish(Answer { status: 201, headers: Vec::new(), body: "created".into() }).await?
//!     }
//!     Begun::Replayed(answer) => answer,
//!     Begun::Refused(refusal) => return Err(refusal.into()),
//! };
//! # Ok(())
//! # }
//! ```
//!
//! This works with any transport. In a tower service, [`IdempotencyLayer`] builds the [`Call`] and
//! [`respond`] builds the responses; see `examples/order_api.rs`. A handler must change only its database. To
//! call another system, append an event to the outbox in the same transaction.

#[cfg(feature = "api")]
mod layer;
#[cfg(feature = "api")]
pub mod respond;

use consign_store::Backend;
use tokio::time::Instant;

use crate::retention::{PURGE_EVERY, STEP_ROWS_MAX, pause_after, shutdown_within};
use crate::shutdown::Shutdown;

pub use consign_core::idempotency::{Answer, Call, Fingerprint, Refusal};
pub use consign_store::idempotency::{Begun, Idempotency, IdempotencySettings, Purged, Run};
#[cfg(feature = "api")]
pub use layer::{IdempotencyLayer, IdempotencyService};

/// Deletes expired responses and keys in small batches until shutdown. Several processes may run this.
pub async fn purge<D: Backend>(requests: Idempotency<D>, mut shutdown: Shutdown) {
    loop {
        let began = Instant::now();
        let pause = match requests.forget(STEP_ROWS_MAX).await {
            Ok(step) if step.answers.max(step.markers) >= u64::from(STEP_ROWS_MAX) => {
                pause_after(began.elapsed())
            }
            Ok(_) => PURGE_EVERY,
            Err(error) => {
                tracing::warn!(%error, "cannot purge stored API responses; retrying in a minute");
                PURGE_EVERY
            }
        };
        if shutdown_within(&mut shutdown, pause).await {
            return;
        }
    }
}
